// Package parse reads values as people write them. The daemon, the CLI and the HTTP API share it, so a spelling means the
// same everywhere. Ordinary variations (surrounding white space, letter case, unit names) are accepted; an ambiguous value
// is an error that names the cause. Lock keys never pass through it.
//
// Errors about a value continue a sentence that the caller starts with that value or its field, as in
// `"5x" is not a duration …`.
package parse

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"
)

// Trim removes surrounding white space, byte order marks and zero-width spaces.
func Trim(text string) string { return strings.TrimFunc(text, isBlank) }

func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' }

// List splits text at commas and white space, and drops empty items.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || isBlank(r) })
}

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
