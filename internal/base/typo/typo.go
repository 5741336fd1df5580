// Package typo measures how far a name is from the one that was probably meant.
package typo

// Count returns how many insertions, deletions, replacements or swaps of neighbours turn a into b, or
// limit+1 if that takes more than limit. Its cost is linear in the names' length but exponential in
// limit, so it suits long, untrusted names and a small limit.
func Count(a, b string, limit int) int {
	x, y := []rune(a), []rune(b)
	n := 0
	for n <= limit && !within(x, y, n) {
		n++
	}
	return n
}

func within(a, b []rune, n int) bool {
	if max(len(a)-len(b), len(b)-len(a)) > n {
		return false
	}
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	switch {
	case len(a) == 0 || len(b) == 0:
		return true
	case n == 0:
		return false
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	return (swapped && within(a[2:], b[2:], n-1)) ||
		within(a[1:], b[1:], n-1) || within(a[1:], b, n-1) || within(a, b[1:], n-1)
}
