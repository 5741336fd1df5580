package ui

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// textSegment is a part of a client-supplied string.
type textSegment struct {
	Text        string
	IsCodePoint bool // Text is the U+XXXX code of an invisible character
	IsSpaces    bool // Text is spaces that a reader would overlook or miscount
}

// splitInvisible splits text into segments, so that nothing in a key or label is hidden. It replaces
// each invisible or bidirectional control character with its code point, and sets apart all spaces
// but a single one between two other characters.
func splitInvisible(text string) []textSegment {
	var all []textSegment
	plain := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		var special textSegment
		if r == ' ' {
			size = len(text[i:]) - len(strings.TrimLeft(text[i:], " "))
		}
		if isInvisible(r) {
			special = textSegment{Text: fmt.Sprintf("U+%04X", r), IsCodePoint: true}
		} else if r == ' ' && (size > 1 || i == 0 || i+size == len(text)) {
			special = textSegment{Text: text[i : i+size], IsSpaces: true}
		}
		if special.Text != "" {
			if plain < i {
				all = append(all, textSegment{Text: text[plain:i]})
			}
			all = append(all, special)
			plain = i + size
		}
		i += size
	}
	if plain < len(text) {
		all = append(all, textSegment{Text: text[plain:]})
	}
	return all
}

// spaceMarks returns a visible sign for each of the segment's spaces.
func (s textSegment) spaceMarks() string { return strings.Repeat("␣", len(s.Text)) }

// blankSymbols are drawn as nothing, although no Unicode property says so: the braille blank, the
// object replacement character, two Egyptian blanks, the Khitan filler and the null notehead.
const blankSymbols = "\u2800\ufffc\U00013441\U00013442\U00016fe4\U0001d159"

// isInvisible reports whether r renders as nothing or as unusual whitespace.
func isInvisible(r rune) bool {
	if r < utf8.RuneSelf {
		return unicode.IsControl(r)
	}
	return !unicode.IsGraphic(r) || unicode.In(r, unicode.Z, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) ||
		strings.ContainsRune(blankSymbols, r)
}

// lineBreaks matches what a line may break after or before: slashes, or a number of several digits,
// including dotted ones such as IPv4 addresses.
var lineBreaks = regexp.MustCompile(`/+|\d(\.?\d)+`)

// splitAtLineBreaks splits text after slashes and before numbers. A part that does not fit on a line
// then moves to the next as a whole.
func splitAtLineBreaks(text string) (parts []string) {
	start := 0
	for _, match := range lineBreaks.FindAllStringIndex(text, -1) {
		at := match[0]
		if text[at] == '/' {
			at = match[1]
		}
		if start < at && at < len(text) {
			parts, start = append(parts, text[start:at]), at
		}
	}
	return append(parts, text[start:])
}

// maxUnbrokenBytes is about what fits into the narrowest column of a phone.
const maxUnbrokenBytes = 14

// isUnbroken reports whether a part is short enough to keep a browser from breaking it at a hyphen or
// a space.
func isUnbroken(part string) bool {
	return len(part) <= maxUnbrokenBytes && strings.ContainsAny(part, "- ")
}
