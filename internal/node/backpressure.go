package node

import (
	"time"

	"holdfast/internal/locks"
)

// maxDelayPerAcquire limits how long backpressure delays a batch. A client with few acquires is thus
// held up only briefly, and so are the extensions behind them on its connection.
const maxDelayPerAcquire = 250 * time.Millisecond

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
	s.reportBlocking()
	select {
	case <-*relieved:
	case <-time.After(limit):
	}
}
