package node

import (
	"cmp"
	"time"

	"holdfast/internal/locks"
)

const (
	// maxDelayPerAcquire limits how long backpressure delays a batch, so that a client with few acquires
	// is held up only briefly.
	maxDelayPerAcquire = 250 * time.Millisecond

	// maxDelayOfHolder limits it for a session that extends locks, because its extensions wait behind the batch.
	maxDelayOfHolder = time.Second

	// Before its first extension, a session may be delayed for longer if that is only this part of its leases.
	delaysPerLease = 10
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
	s.lowerMaxDelay(batch)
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
	case <-time.After(min(limit, s.maxDelay)):
	}
}

// lowerMaxDelay leaves the session time to extend the locks that batch names.
func (s *Session) lowerMaxDelay(batch []locks.Command) {
	for i := 0; i < len(batch) && s.maxDelay > maxDelayOfHolder; i++ {
		switch c := &batch[i]; c.Op {
		case locks.OpExtend:
			s.maxDelay = maxDelayOfHolder
		case locks.OpAcquire:
			lease := cmp.Or(c.Lease, s.node.cfg.Table.DefaultLease)
			s.maxDelay = min(s.maxDelay, max(maxDelayOfHolder, lease/delaysPerLease))
		}
	}
}
