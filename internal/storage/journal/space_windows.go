package journal

import "math"

// freeBytes knows no limit, because a node on Windows has no journal.
func freeBytes(string) int64 { return math.MaxInt64 / 2 }
