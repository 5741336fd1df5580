package node

import "maps"

// ShrinkMap returns m, or a smaller copy once it has lost most of its entries. peak is the caller's record
// of m's largest size. A map never shrinks, so every connection could keep the memory of its busiest moment.
func ShrinkMap[K comparable, V any](m map[K]V, peak *int) map[K]V {
	*peak = max(*peak, len(m))
	if *peak <= 64 || len(m) > *peak/4 {
		return m
	}
	*peak = len(m)
	return maps.Collect(maps.All(m))
}
