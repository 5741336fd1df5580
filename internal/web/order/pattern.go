package order

import (
	"bytes"
	"strings"
)

// pattern is a parsed Filter.Pattern. Matching never backtracks, and each part consumes at least one
// byte of the key, so more asterisks do not make it slower.
type pattern struct {
	head  []byte   // before the first asterisk
	parts [][]byte // after each asterisk; none is empty
}

// parsePattern returns nil for "", which matches all keys.
func parsePattern(text string) *pattern {
	if text == "" {
		return nil
	}
	head, tail, _ := strings.Cut(text, "*")
	return &pattern{[]byte(head), bytes.FieldsFunc([]byte(tail), func(r rune) bool { return r == '*' })}
}

func (p *pattern) matches(key []byte) bool {
	rest, found := bytes.CutPrefix(key, p.head)
	for i := 0; found && i < len(p.parts); i++ {
		_, rest, found = bytes.Cut(rest, p.parts[i])
	}
	return found
}
