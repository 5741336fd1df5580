package redisproxy

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/wire"
)

// Redis keys and values are bytes, and Holdfast's are text. Text is stored as it is. Anything else,
// the empty string, and text that begins with the marker are stored as the marker and Base64. Running
// proxies and stored grants depend on this form, so it must not change.

const (
	marker = "base64:"

	maxBinaryValueBytes = (wire.MaxValueBytes - len(marker)) * 3 / 4
)

func encode(s string, isText bool) string {
	if isText && s != "" && !strings.HasPrefix(s, marker) {
		return s
	}
	return marker + base64.RawURLEncoding.EncodeToString([]byte(s))
}

// CheckPrefix returns an error unless prefix can be Config.Prefix.
func CheckPrefix(prefix string) error {
	if wire.CheckKey([]byte(prefix)) != nil {
		return fmt.Errorf("%q; must be 1 to %d bytes of UTF-8 without control characters", prefix, wire.MaxKeyBytes)
	}
	return nil
}

// encodeKey returns the Holdfast key for a Redis key.
func encodeKey(prefix string, db int64, key string) (string, error) {
	name := prefix + strconv.FormatInt(db, 10) + "/" + encode(key, wire.CheckKey([]byte(key)) == nil)
	if len(name) > wire.MaxKeyBytes {
		return "", resp.Refusal(resp.CodeRefused+" the key is too long: with its prefix it may have %d bytes", wire.MaxKeyBytes)
	}
	return name, nil
}

// encodeValue returns the value of the grant for a Redis value. It is never empty.
func encodeValue(value string) (string, error) {
	stored := encode(value, utf8.ValidString(value))
	if len(stored) > wire.MaxValueBytes {
		return "", resp.Unsupported("a value may have %d bytes of text or %d of binary data", wire.MaxValueBytes, maxBinaryValueBytes)
	}
	return stored, nil
}

// decodeValue reverses encodeValue. ok is false if no proxy can have written stored.
func decodeValue(stored string) (value string, ok bool) {
	value, isEncoded := strings.CutPrefix(stored, marker)
	if isEncoded {
		decoded, _ := base64.RawURLEncoding.DecodeString(value) // bad input fails the comparison below
		value = string(decoded)
	}
	again, err := encodeValue(value)
	return value, err == nil && again == stored
}
