package node

import (
	"time"

	"holdfast/internal/locks"
)

// A restart resumes the clock from the last stored entry, plus the downtime if that can be measured.
// A quiet node therefore journals entries without events, or its leases would start again after a reboot.
// For Raft mode, see package raftnode.

// ClockStoreInterval is the most that a crash adds to a lease, besides unmeasured downtime.
const ClockStoreInterval = 2 * time.Second

// StoreClock stores the time now. Call it last before the journal is closed.
func (n *Node) StoreClock() {
	now := n.beginSection()
	n.storeClockLocked(now)
	n.finishSection()
}

// storeClockLocked stores nothing while no lease or wait is running.
func (n *Node) storeClockLocked(now locks.Time) {
	n.storeClockAt = now.Add(ClockStoreInterval)
	if stats := n.table.Stats(); stats.Held+stats.Waiters > 0 {
		n.appendJournalLocked(now, n.engine.Position(), nil)
	}
}
