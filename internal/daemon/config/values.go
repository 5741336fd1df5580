package config

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/parse"
)

// The value types of Config. Each is an envconfig.Decoder whose error continues a sentence that starts with the value.

type duration time.Duration

func (d *duration) Decode(text string) error {
	parsed, err := parse.Duration(text)
	*d = duration(parsed)
	return err
}

func (d duration) Duration() time.Duration { return time.Duration(d) }

func (d duration) String() string { return explain.ShortDuration(d.Duration()) }

// count is a whole number.
type count int64

func (c *count) Decode(text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if (err != nil && !errors.Is(err, strconv.ErrRange)) || strings.HasPrefix(text, "+") {
		return errors.New("is not a whole number")
	}
	*c = count(n) // on overflow n is clamped, and the setting's range rejects it
	return nil
}

func (c count) String() string { return strconv.FormatInt(int64(c), 10) }

// size is a number of bytes.
type size int64

var sizeUnits = []struct {
	name  string
	bytes int64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}}

func (s *size) Decode(text string) error {
	n, err := parse.Size(text)
	*s = size(n)
	return err
}

func (s size) String() string {
	for _, unit := range sizeUnits {
		if n := int64(s); n >= unit.bytes && n%unit.bytes == 0 {
			return strconv.FormatInt(n/unit.bytes, 10) + unit.name
		}
	}
	return strconv.FormatInt(int64(s), 10)
}

// choice is one of the words in the setting's oneof tag. A boolean is a choice of "true" and "false".
type choice string

func (c *choice) Decode(text string) error {
	*c = choice(text)
	return nil
}

// list is a setting with several values of type T.
type list[T any] []T

func (l *list[T]) Decode(text string) error {
	items := parse.List(text)
	if len(items) == 0 {
		return errors.New("has no entries")
	}
	*l = make(list[T], len(items))
	for i, item := range items {
		if err := decodeValue(&(*l)[i], item); err != nil {
			return fmt.Errorf("has %q, which %w", item, err)
		}
	}
	return nil
}

// secret is a string that is masked in fmt output, logs and errors.
type secret string

const secretMask = "********"

func (s *secret) Decode(text string) error { return s.decode(text, '!') }

// decode accepts 12 to 1024 printable ASCII characters, none below minChar.
func (s *secret) decode(text string, minChar byte) error {
	if len(text) < 12 || len(text) > 1024 {
		return fmt.Errorf("has %d characters", len(text))
	}
	for i := range len(text) {
		if text[i] < minChar || text[i] > '~' {
			return fmt.Errorf("has a space or another invalid character at position %d", i+1)
		}
	}
	*s = secret(text)
	return nil
}

func (s secret) String() string {
	if s == "" {
		return ""
	}
	return secretMask
}

func (s secret) GoString() string     { return s.String() }
func (s secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// secrets is one secret, or two during a rotation.
type secrets []secret

func (s *secrets) Decode(text string) error {
	parts := strings.Split(strings.TrimSuffix(text, ","), ",")
	if len(parts) > 2 {
		return fmt.Errorf("holds %d secrets", len(parts))
	}
	all := make(secrets, len(parts))
	for i, part := range parts {
		err := all[i].decode(parse.Trim(part), ' ') // spaces are allowed, because a cluster secret is never sent in a header
		switch {
		case err != nil && len(parts) == 1:
			return err
		case err != nil:
			return fmt.Errorf("is invalid: secret %d of 2 %w", i+1, err)
		}
	}
	if len(all) == 2 && all[0] == all[1] {
		return errors.New("holds the same secret twice")
	}
	*s = all
	return nil
}

// Reveal returns the secrets unmasked.
func (s secrets) Reveal() []string { return toStrings(s) }

// path is the name of a file or a directory.
type path string

func (p *path) Decode(text string) error {
	if strings.ContainsRune(text, 0) {
		return errors.New("is not a path")
	}
	*p = path(text)
	return nil
}

func toStrings[T ~string](list []T) []string {
	var plain []string
	for _, item := range list {
		plain = append(plain, string(item))
	}
	return plain
}
