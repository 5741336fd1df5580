package node

import (
	"fmt"

	"holdfast/internal/locks"
)

// What every hold of the node's mutex begins and ends with.

// lock begins a hold of the mutex, at the instant that it returns.
func (n *Node) lock() locks.Time {
	n.mu.Lock()
	return n.beginLocked()
}

func (n *Node) beginLocked() locks.Time {
	n.batch++
	now := n.clock.now()
	n.watchClocksLocked(now)
	return now
}

// lockAsked is lock for a request, behind those that wait already. asked is when it came:
// before the wait for the mutex, where there is one.
func (n *Node) lockAsked() (asked, now locks.Time) {
	if n.wanted.Load() == 0 && n.mu.TryLock() { // as mostly: then one look at the clock is enough
		now = n.beginLocked()
		return now, now
	}
	asked = n.clock.now()
	n.giveWay()
	n.wanted.Add(1)
	now = n.lock()
	n.wanted.Add(-1)
	return asked, now
}

// unlock ends it; then it writes the log and flushes the sessions that were told
// something, other than own. scratch is memory to list them in, which it returns
// for the next time, with no session kept alive by it.
func (n *Node) unlock(own *Session, scratch []*Session) []*Session {
	scratch = scratch[:0]
	for n.takeBackLocked(); n.engine.Pending(); n.takeBackLocked() {
		n.stepLocked(n.clock.now(), tick)
		n.refreshLocked()
	}
	n.journalLineageLocked()
	if n.enc.Len() != 0 {
		panic(fmt.Sprintf("node: %d events that the machine was not given", n.enc.Len()))
	}
	n.wakeTimerLocked()
	for _, s := range n.touched {
		if s != own {
			scratch = append(scratch, s)
		}
	}
	clear(n.touched)
	n.touched = n.touched[:0]
	reports := n.reports
	n.reports = nil
	n.mu.Unlock()
	n.write(reports)
	for _, s := range scratch {
		s.sink.Flush()
	}
	clear(scratch)
	return scratch
}

// takeBackLocked withdraws grants that could not be told, after a freeze where there is one.
func (n *Node) takeBackLocked() {
	for len(n.untold) > 0 {
		now := n.clock.now()
		if n.standingLocked(now) != serves {
			if !n.isActiveLocked() {
				n.untold = nil // they stand for whoever has their ticket, or for their lease
			}
			return
		}
		batch := n.untold
		n.untold = nil
		fx := n.takeEffects()
		for i := range batch {
			n.table.Do(now, &batch[i], fx)
		}
		n.settleLocked(now, fx, new(load))
	}
}
