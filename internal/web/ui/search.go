package ui

import (
	"net/url"
	"strings"

	"holdfast/internal/web/order"
)

// widerSearch is the offer, after a search without a match, to look for keys that contain its text.
type widerSearch struct{ Text, URL string }

// newWiderSearch makes the offer for a key or a prefix. It returns nil for "".
func newWiderSearch(literal string) *widerSearch {
	if literal == "" {
		return nil
	}
	text := trimInvisible(literal)
	return &widerSearch{text, "/ui/locks?q=" + url.QueryEscape("*"+order.QuotePattern(text))}
}

// widen makes the offer for the pattern in the Key field, and keeps the other filters. It returns nil
// if the result would be the same search.
func (q *keysQuery) widen(pattern string) *widerSearch {
	text := trimInvisible(strings.TrimLeft(pattern, "*"))
	if text == "" || "*"+text == pattern {
		return nil
	}
	return &widerSearch{text, q.urlWith("prefix", "", "q", "*"+text)}
}

// trimInvisible removes what a paste may have added around text, unless that leaves nothing.
func trimInvisible(text string) string {
	return orDefault(strings.TrimFunc(text, func(r rune) bool { return r == ' ' || isInvisible(r) }), text)
}
