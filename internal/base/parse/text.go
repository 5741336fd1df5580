// Package parse reads values as people write them. The daemon, the CLI and the HTTP API share it, so a spelling means the
// same everywhere. Ordinary variations (surrounding white space, letter case, unit names) are accepted; an ambiguous value
// is an error that names the cause. Lock keys never pass through it.
//
// Errors about a value continue a sentence that the caller starts with that value or its field, as in
// `"5x" is not a duration …`.
package parse

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Trim removes surrounding white space, byte order marks and zero-width spaces.
func Trim(text string) string { return strings.TrimFunc(text, isBlank) }

func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' }

// List splits text at commas and white space, and drops empty items.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || isBlank(r) })
}

var newlineNormalizer = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Text returns the content of a text file without a byte order mark and with \n as the line ending. UTF-16 with a byte
// order mark, which Windows PowerShell writes, is converted to UTF-8.
func Text(data []byte) string {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	}
	text := string(data)
	if order != nil && len(data)%2 == 0 {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	return newlineNormalizer.Replace(strings.TrimPrefix(text, "\ufeff"))
}

// Secret returns the value in a file that holds a single one, such as an auth token.
func Secret(data []byte) string { return Trim(Text(data)) }

// ReadFile reads a regular file of at most limit bytes. It refuses pipes and devices, which could block a reload.
func ReadFile(name string, limit int64) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > limit {
		return nil, fmt.Errorf("%s is not a file of at most %d bytes", name, limit)
	}
	return os.ReadFile(name)
}

// Bool accepts true/false, yes/no, on/off, 1/0, t/f and y/n in any letter case.
func Bool(text string) (bool, error) {
	switch strings.ToLower(Trim(text)) {
	case "true", "yes", "on", "1", "t", "y":
		return true, nil
	case "false", "no", "off", "0", "f", "n":
		return false, nil
	}
	return false, errors.New("is not a boolean (true/false, yes/no, on/off or 1/0)")
}

var choiceSynonyms = map[string]string{"warning": "warn", "read-only": "readonly"}

// Choice returns the one of the lower-case choices that text means. Any spelling of a boolean selects the choice that
// is the same boolean, so "no" selects "off".
func Choice(text string, choices ...string) (string, error) {
	word := strings.ToLower(Trim(text))
	if slices.Contains(choices, word) {
		return word, nil
	}
	if synonym, ok := choiceSynonyms[word]; ok && slices.Contains(choices, synonym) {
		return synonym, nil
	}
	if want, err := Bool(word); err == nil {
		for _, choice := range choices {
			if is, err := Bool(choice); err == nil && is == want {
				return choice, nil
			}
		}
	}
	return "", fmt.Errorf("is not one of %s", strings.Join(choices, ", "))
}
