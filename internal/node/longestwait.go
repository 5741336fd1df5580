package node

import (
	"time"

	"holdfast/internal/locks"
)

// WaitsOnPurpose reports whether a long queue is normal for the key, as in a leader election.
func (n *Node) WaitsOnPurpose(key []byte) bool {
	for _, prefix := range n.cfg.LongWaitPrefixes {
		if len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix {
			return true
		}
	}
	return false
}

// LongestWait returns the age of the oldest wait in progress that is not on purpose, or 0, as of the
// last scan of WatchQueues.
func (n *Node) LongestWait() time.Duration { return time.Duration(n.longestWait.Load()) }

func (n *Node) findLongestWait() (longest time.Duration) {
	if n.waiterCount() == 0 {
		return 0
	}
	rows := n.Rows()
	rows.Each(false, func(k *locks.KeySummary) {
		if k.Waiters > 0 && !n.WaitsOnPurpose(k.Key) {
			longest = max(longest, rows.At.Sub(k.OldestWait()))
		}
	})
	return longest
}
