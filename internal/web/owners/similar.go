package owners

import (
	"cmp"
	"maps"
	"slices"
	"strings"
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
	a, b := []rune(name), []rune(label)
	for typos := range min(maxTypos, len(a)/minPartLength) + 1 {
		if withinTypos(a, b, typos) {
			return typos, true
		}
	}
	if min(len(a), len(b)) >= minPartLength && (strings.Contains(label, name) || strings.Contains(name, label)) {
		return maxTypos + 1, true
	}
	const digits = "0123456789" // a default label ends in a process ID, which changes on restart
	stem := strings.TrimRight(name, digits)
	return maxTypos + 2, stem != "" && stem == strings.TrimRight(label, digits)
}

// withinTypos reports whether n insertions, deletions, replacements or swaps of neighbours can turn
// a into b. For a fixed n it takes linear time, whereas a full edit distance is quadratic.
func withinTypos(a, b []rune, n int) bool {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	switch {
	case len(a) == 0 || len(b) == 0:
		return len(a)+len(b) <= n
	case n == 0:
		return false
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	return (swapped && withinTypos(a[2:], b[2:], n-1)) ||
		withinTypos(a[1:], b[1:], n-1) || withinTypos(a[1:], b, n-1) || withinTypos(a, b[1:], n-1)
}
