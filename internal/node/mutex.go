package node

import (
	"fmt"

	"holdfast/internal/locks"
)

// A section is one hold of the node's mutex. This file has the work that begins and finishes one.

// maxMutexWaiters limits the clients that wait at the mutex itself, and is enough to keep it busy.
// The others wait for one of these places, in order of arrival. Peer links, the timer and the disk
// need no place, so they wait for a few batches however many clients there are.
const maxMutexWaiters = 8

// beginSection acquires the mutex and returns the time to use for the section. Work that any number
// of clients can ask for at once uses beginRequestSection or takeMutexForClient instead.
func (n *Node) beginSection() locks.Time {
	n.mu.Lock()
	return n.beginSectionLocked()
}

func (n *Node) beginSectionLocked() locks.Time {
	now := n.clock.now()
	n.watchClocksLocked(now)
	return now
}

// beginRequestSection is beginSection for a client request; it yields to requests that are already
// waiting. arrived is the time before any wait for the mutex.
func (n *Node) beginRequestSection() (arrived, now locks.Time) {
	if n.tryMutex() { // the common case, which needs only one clock read
		now = n.beginSectionLocked()
		return now, now
	}
	arrived = n.clock.now()
	n.queueForMutex()
	return arrived, n.beginSectionLocked()
}

// takeMutexForClient is beginRequestSection for a section without replies or events. It ends with
// n.mu.Unlock.
func (n *Node) takeMutexForClient() {
	if !n.tryMutex() {
		n.queueForMutex()
	}
}

func (n *Node) tryMutex() bool { return n.mutexWaiters.Load() == 0 && n.mu.TryLock() }

// queueForMutex acquires the mutex after the clients that are already waiting.
func (n *Node) queueForMutex() {
	n.waiterSlots <- struct{}{}
	n.yieldToWaiters()
	n.mutexWaiters.Add(1)
	n.mu.Lock()
	n.mutexWaiters.Add(-1)
	<-n.waiterSlots
}

// finishSection steps the engine while it has work, and releases the mutex. It then writes the queued
// log records and flushes the sessions that received replies: see flush.go.
func (n *Node) finishSection() { n.finishSectionExcept(nil, nil) }

// finishSectionExcept is finishSection, but does not flush skip, which may be nil. scratch is a reusable
// slice for the sessions to flush, and is returned cleared.
func (n *Node) finishSectionExcept(skip *Session, scratch []*flushTarget) []*flushTarget {
	for n.withdrawUndeliveredLocked(); n.engine.Pending(); n.withdrawUndeliveredLocked() {
		n.stepLocked(n.clock.now(), tickInput)
		n.publishStatusLocked()
	}
	n.journalLineageLocked()
	if n.pendingEvents.Len() != 0 {
		panic(fmt.Sprintf("node: %d events that the engine was not given", n.pendingEvents.Len()))
	}
	n.wakeTimerLocked()
	scratch = n.responses.endSection(scratch[:0], skip)
	scratch = n.fanOut.endSection(scratch, skip)
	records := n.pendingLogs
	n.pendingLogs = nil
	n.mu.Unlock()
	n.writeLogs(records)
	for _, t := range scratch {
		t.flusher.Flush()
	}
	clear(scratch)
	return scratch
}

// withdrawUndeliveredLocked withdraws grants whose sessions closed before the reply was sent. While
// the node is frozen, it leaves them for later.
func (n *Node) withdrawUndeliveredLocked() {
	for len(n.undeliveredGrants) > 0 {
		now := n.clock.now()
		if n.dispositionLocked(now) != serveRequest {
			if !n.isActiveLocked() {
				n.undeliveredGrants = nil // they remain until their tickets are reattached or their leases expire
			}
			return
		}
		batch := n.undeliveredGrants
		n.undeliveredGrants = nil
		fx := n.getEffects()
		for i := range batch {
			n.table.Do(now, &batch[i], fx)
		}
		n.finishBatchLocked(now, fx, new(batchTiming))
	}
}
