package node

import (
	"time"

	"holdfast/internal/locks"
)

const (
	// maxDelayPerAcquire limits how long backpressure delays a batch, so that a client with few acquires
	// is held up only briefly.
	maxDelayPerAcquire = 250 * time.Millisecond

	// maxDelayOfHolder limits it for a session that extends locks, because its extensions wait behind the batch.
	maxDelayOfHolder = time.Second
)

// setBackpressureLocked begins or ends the delay of acquires; see replica.Backpressure.
func (n *Node) setBackpressureLocked(on bool) {
	var relieved *chan struct{}
	if on {
		relieved = new(make(chan struct{}))
	}
	if old := n.backpressure.Swap(relieved); old != nil {
		close(*old)
	}
}

// awaitRelief delays a batch with acquires while there is backpressure. That comes before the batch
// runs, so the delay shortens no lease.
func (s *Session) awaitRelief(batch []locks.Command) {
	for i := 0; i < len(batch) && !s.hasExtended; i++ {
		s.hasExtended = batch[i].Op == locks.OpExtend
	}
	relieved := s.node.backpressure.Load()
	if relieved == nil {
		return
	}
	var limit time.Duration
	for i := range batch {
		if batch[i].Op == locks.OpAcquire {
			limit += maxDelayPerAcquire
		}
	}
	if limit == 0 {
		return
	}
	if s.hasExtended {
		limit = min(limit, maxDelayOfHolder)
	}
	s.reportBlocking()
	select {
	case <-*relieved:
	case <-time.After(limit):
	}
}
