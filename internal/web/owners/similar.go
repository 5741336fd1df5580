package owners

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/internal/base/typo"
)

const (
	maxSuggestions = 5
	maxTypos       = 2
	minPartLength  = 3 // a shorter text is part of too many labels; also the characters needed per typo
)

// mostSimilar returns at most maxSuggestions labels that resemble name, the closest first.
func mostSimilar(name string, sets ...labelSet) []string {
	ranks, lower := map[string]int{}, strings.ToLower(name)
	for _, set := range sets {
		for label := range set {
			if rank, ok := rankSimilarity(lower, strings.ToLower(label)); ok && label != name {
				ranks[label] = rank
			}
		}
	}
	labels := slices.SortedFunc(maps.Keys(ranks), func(a, b string) int { return cmp.Or(ranks[a]-ranks[b], cmp.Compare(a, b)) })
	return labels[:min(len(labels), maxSuggestions)]
}

// rankSimilarity reports whether label resembles name. A lower rank is closer.
func rankSimilarity(name, label string) (rank int, ok bool) {
	length := utf8.RuneCountInString(name)
	limit := min(maxTypos, length/minPartLength)
	if typos := typo.Count(name, label, limit); typos <= limit {
		return typos, true
	}
	if min(length, utf8.RuneCountInString(label)) >= minPartLength && (strings.Contains(label, name) || strings.Contains(name, label)) {
		return maxTypos + 1, true
	}
	const digits = "0123456789" // a default label ends in a process ID, which changes on restart
	stem := strings.TrimRight(name, digits)
	return maxTypos + 2, stem != "" && stem == strings.TrimRight(label, digits)
}
