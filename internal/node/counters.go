package node

import (
	"math/bits"
	"time"

	"holdfast/internal/locks"
)

// counters holds the statistics that the reply counts in Traffic do not cover. It is guarded by
// Node.mu.
type counters struct {
	expiries      uint64
	superseded    uint64
	grantedWaits  locks.Histogram // wait times of queued acquires that were granted
	timedOutWaits locks.Histogram // wait times of acquires that timed out
	grantsAtReset uint64          // total grants when recentWaits was last reset
	recentWaits   waitHistogram
}

// countReply records the wait time of an outgoing reply. It is small enough to be inlined, so an
// immediate grant, by far the most common reply, costs two comparisons.
func (c *counters) countReply(r *locks.Reply) {
	if r.Waited > 0 || r.Code == locks.NotGranted {
		c.recordWait(r)
	}
}

func (c *counters) recordWait(r *locks.Reply) {
	switch {
	case r.Code == locks.Granted:
		c.recentWaits[bucketOf(r.Waited)]++
		c.grantedWaits.Add(r.Waited, 1)
	case r.Code == locks.NotGranted && !r.Held:
		c.timedOutWaits.Add(r.Waited, 1)
	}
}

// countGrantEndLocked counts an expired grant, or one that a split brain has superseded. Only the node that
// merges can tell that from the unanswered end of a grant on a node that has crashed.
func (n *Node) countGrantEndLocked(reason locks.Reason) {
	switch merger := n.merge.merger; {
	case reason == locks.ByExpiry:
		n.counters.expiries++
	case reason == locks.BySupersede && merger != nil && !merger.IsUnanswered():
		n.counters.superseded++
	}
}

const (
	bucketBits   = 2 // four buckets per doubling: the error is at most 20 %
	numDoublings = 40
)

// waitHistogram counts wait times in logarithmic buckets of microseconds.
type waitHistogram [numDoublings << bucketBits]uint32

var emptyWaitHistogram waitHistogram

// bucketOf returns the bucket for d: its power of two, followed by the two bits below the leading
// one.
func bucketOf(d time.Duration) int {
	us := uint64(d / time.Microsecond)
	if us < 1<<bucketBits {
		return int(us)
	}
	octave := bits.Len64(us) - bucketBits
	return min(octave<<bucketBits|int(us>>(octave-1))&(1<<bucketBits-1), len(emptyWaitHistogram)-1)
}

// bucketUpperBound returns the longest duration in bucket b.
func bucketUpperBound(b int) time.Duration {
	if b < 1<<bucketBits {
		return time.Duration(b+1)*time.Microsecond - 1
	}
	octave, low := b>>bucketBits, uint64(b&(1<<bucketBits-1))
	return time.Duration((1<<bucketBits|low)+1)<<(octave-1)*time.Microsecond - 1
}

// quantile returns an upper bound for the given percentile of the wait time over all grants. Grants
// that are not in the histogram count as 0.
func (w *waitHistogram) quantile(grants uint64, percent int) time.Duration {
	var waited uint64
	for _, n := range w {
		waited += uint64(n)
	}
	grants = max(grants, waited)
	if grants == 0 {
		return 0
	}
	rank := (grants*uint64(percent) + 99) / 100 // nearest-rank method
	seen := grants - waited
	if rank <= seen {
		return 0
	}
	for b, n := range w {
		seen += uint64(n)
		if rank <= seen {
			return bucketUpperBound(b)
		}
	}
	return 0
}
