package config

import (
	"math"
	"slices"
	"strings"
)

// nearest returns the candidate that name was meant to be, or "" if none is like it. One that ends in all the words
// of name comes first: who writes HOLDFAST_TOKEN has left a word out.
func nearest(name string, candidates []string) string {
	name = strings.ToUpper(name)
	words := strings.TrimPrefix(name, "HOLDFAST")
	best, least := "", len(words)/2+1 // more than half of its letters changed: that is another word
	longer := slices.DeleteFunc(slices.Clone(candidates), func(c string) bool { return !strings.HasSuffix(c, words) })
	if len(longer) > 0 {
		candidates, least = longer, math.MaxInt
	}
	for _, c := range candidates {
		if d := distance(name, c); d < least {
			best, least = c, d
		}
	}
	return best
}

// distance is the edit distance of a and b, by rows: row[j] is that of a[:i] and b[:j].
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			changed := diagonal
			if a[i] != b[j] {
				changed++
			}
			diagonal = row[j+1]
			row[j+1] = min(changed, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
