package params

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"holdfast/internal/base/parse"
	"holdfast/internal/locks"
	"holdfast/wire"
)

// Value is an unparsed field: text from a query or form, or a JSON value. The functions
// below parse one by the same rules whatever its source.
type Value struct {
	kind valueKind
	text string // a JSON string is unquoted; other JSON values are verbatim
}

// Text returns s as if it came from a form.
func Text(s string) Value { return Value{kindText, s} }

type valueKind uint8

const (
	kindText   valueKind = iota // from a query or form
	kindBare                    // a query parameter without "="
	kindString                  // this and the following kinds are JSON values
	kindNumber
	kindBool
	kindNull
	kindArray
	kindObject
)

var kindNames = [...]string{
	kindText: "text", kindBare: "nothing", kindString: "a string", kindNumber: "a number",
	kindBool: "a boolean", kindNull: "null", kindArray: "an array", kindObject: "an object",
}

// isEmpty reports whether v is blank. A bare parameter is not: "?try" must not silently mean false.
func (v Value) isEmpty() bool { return v.kind != kindBare && strings.TrimSpace(v.text) == "" }

// String accepts any text.
func String(v Value) (string, error) {
	if v.kind > kindString {
		return "", fmt.Errorf("must be a string, not %s", kindNames[v.kind])
	}
	return v.text, nil
}

// Strings accepts a JSON array of strings.
func Strings(v Value) (list []string, err error) {
	if v.kind != kindArray || json.Unmarshal([]byte(v.text), &list) != nil {
		return nil, errors.New("must be a list of strings")
	}
	return list, nil
}

// parseText accepts at most limit bytes of text that is also valid in the native protocol.
func parseText(v Value, limit int) (string, error) {
	s, err := String(v)
	if err != nil {
		return "", err
	}
	if len(s) > limit {
		return "", fmt.Errorf("is %d bytes long, at most %d are allowed", len(s), limit)
	}
	if err := wire.CheckText([]byte(s)); err != nil {
		return "", fmt.Errorf("contains %w", err)
	}
	return s, nil
}

// Key accepts the key of a lock.
func Key(v Value) (string, error) {
	s, err := Filter(v)
	if err == nil && s == "" {
		err = errors.New("is empty")
	}
	return s, err
}

// Filter accepts a key prefix or substring, which may be empty.
func Filter(v Value) (string, error) { return parseText(v, locks.MaxKeyLength) }

// Label accepts a short line such as an owner. It returns a copy, so that storing the label
// does not keep the whole request in memory.
func Label(v Value) (string, error) {
	s, err := parseText(v, wire.MaxOwnerBytes)
	return strings.Clone(s), err
}

// errValueTooLong is reported even for a blank value, because its spaces would be published.
var errValueTooLong = fmt.Errorf("must be at most %d bytes", wire.MaxValueBytes)

// GrantValue accepts the value of a grant. Unlike a label, it may contain control characters.
func GrantValue(v Value) (string, error) {
	s, err := String(v)
	switch {
	case len(s) > wire.MaxValueBytes:
		return "", errValueTooLong
	case !utf8.ValidString(s):
		return "", errors.New("is not valid UTF-8")
	}
	return s, err
}

// Reason accepts an operator's explanation.
func Reason(v Value) (string, error) {
	s, err := Label(v)
	if err == nil && strings.TrimSpace(s) == "" {
		err = errors.New("is empty")
	}
	return s, err
}

// Bool accepts true and false, and spellings such as 1, yes and off.
func Bool(v Value) (bool, error) { return parse.Bool(v.text) }

// Switch is Bool for a parameter that may have no value, as in "/readyz?verbose".
func Switch(v Value) (bool, error) {
	if v.kind == kindBare {
		return true, nil
	}
	return Bool(v)
}

// Int returns a parser for integers from low to high inclusive. Neither limit may be negative.
func Int[N int | uint16 | uint64](low, high N) func(Value) (N, error) {
	return func(v Value) (N, error) {
		n, ok := parseWholeNumber(v.text)
		if !ok || n < uint64(low) || n > uint64(high) {
			return 0, fmt.Errorf("must be a whole number from %d to %d", low, high)
		}
		return N(n), nil
	}
}

// Token accepts a fencing token as a number or a string.
func Token(v Value) (locks.Token, error) {
	n, ok := parseWholeNumber(v.text)
	if !ok || v.kind > kindNumber {
		return 0, errors.New("must be a whole number below 2^64, in plain digits from 2^53 on")
	}
	return locks.Token(n), nil
}

// Ticket accepts a UUID or 32 hex digits.
func Ticket(v Value) (t locks.Ticket, err error) {
	s, err := String(v)
	if err != nil {
		return t, err
	}
	s = strings.TrimSpace(s)
	if len(s) == 36 && s[8] == '-' && s[13] == '-' && s[18] == '-' && s[23] == '-' {
		s = s[:8] + s[9:13] + s[14:18] + s[19:23] + s[24:]
	}
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(t) {
		return t, errors.New("must be a UUID or 32 hex digits")
	}
	t = locks.Ticket(b)
	if t.IsZero() {
		return t, errors.New("must not be all zero: use random bytes")
	}
	return t, nil
}

// Choice returns a parser that accepts one of words, ignoring case.
func Choice(words ...string) func(Value) (string, error) {
	return func(v Value) (string, error) {
		word, err := parse.Choice(v.text, words...)
		if err != nil {
			err = fmt.Errorf("must be one of %s", strings.Join(words, ", "))
		}
		return word, err
	}
}

// Pointer wraps a parser so that an absent field (nil) differs from a zero value.
func Pointer[V any](parse func(Value) (V, error)) func(Value) (*V, error) {
	return func(v Value) (*V, error) {
		got, err := parse(v)
		return &got, err
	}
}
