package order

import (
	"bytes"
	"strings"
)

// pattern is a parsed Filter.Pattern. Matching never backtracks, and each part consumes at least one
// byte of the key, so more asterisks do not make it slower.
type pattern struct {
	head  []byte   // before the first wildcard
	parts [][]byte // after each wildcard; none is empty
}

// parsePattern returns nil for "", which matches all keys.
func parsePattern(text string) *pattern {
	if text == "" {
		return nil
	}
	head, rest := CutPattern(text)
	p := &pattern{head: []byte(head)}
	for rest != "" {
		var part string
		if part, rest = CutPattern(rest[1:]); part != "" {
			p.parts = append(p.parts, []byte(part))
		}
	}
	return p
}

// CutPattern returns the literal text with which a pattern starts, and the pattern from its first
// wildcard on. `\*` is a literal asterisk, except at the end, as in `C:\jobs\*`. Any other backslash
// stands for itself.
func CutPattern(text string) (literal, rest string) {
	isEscaped := func(i int) bool { return i > 0 && i < len(text)-1 && text[i-1] == '\\' }
	end := 0
	for end < len(text) && (text[end] != '*' || isEscaped(end)) {
		end++
	}
	return strings.ReplaceAll(text[:end], `\*`, "*"), text[end:]
}

// QuotePattern returns the pattern that matches the keys that start with literal.
func QuotePattern(literal string) string {
	quoted := strings.ReplaceAll(literal, "*", `\*`)
	if strings.HasSuffix(literal, "*") {
		quoted += "*"
	}
	return quoted
}

func (p *pattern) matches(key []byte) bool {
	rest, found := bytes.CutPrefix(key, p.head)
	for i := 0; found && i < len(p.parts); i++ {
		_, rest, found = bytes.Cut(rest, p.parts[i])
	}
	return found
}
