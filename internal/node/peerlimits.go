package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// limitsText lists the limits that all nodes of a cluster should share, so that a failover does not
// change which requests are refused.
func (c *Config) limitsText() []byte {
	t := &c.Table
	text := fmt.Appendf(nil, "default_lease=%v max_lease=%v reattach_grace=%v max_keys=%d max_key_bytes=%d max_waiters=%d max_waiters_per_key=%d",
		t.DefaultLease, t.MaxLease, t.ReattachGrace, t.MaxKeys, t.MaxKeyBytes, t.MaxWaiters, t.MaxWaitersPerKey)
	text = append(text, c.MoreLimits...)
	return text[:min(len(text), 256)] // the most that fits in a hello
}

// memoryTolerance is the fraction by which the limits that follow a machine's memory may differ.
// Machines of the same size seldom report the same.
const memoryTolerance = 0.1

var limitsFromMemory = []string{"max_keys", "max_key_bytes", "max_waiters"}

// limitsDiffer compares two results of limitsText.
func limitsDiffer(ours, theirs string) bool {
	return !slices.EqualFunc(strings.Fields(ours), strings.Fields(theirs), isSameLimit)
}

func isSameLimit(ours, theirs string) bool {
	name, ourText, _ := strings.Cut(ours, "=")
	theirText, sameName := strings.CutPrefix(theirs, name+"=")
	if !sameName || !slices.Contains(limitsFromMemory, name) {
		return ours == theirs
	}
	a, _ := strconv.ParseFloat(ourText, 64)
	b, _ := strconv.ParseFloat(theirText, 64) // 0 if it is not a number, which differs from ours
	return min(a, b) >= max(a, b)*(1-memoryTolerance)
}
