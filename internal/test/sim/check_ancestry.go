package sim

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// This file answers which events a state includes. A node's lineage (hasEvent) is not always the
// answer. It omits what came from a partial snapshot, and it covers every event of a merged state,
// although a merge ignores a lease that is over.

// recordEpochStart records the state from which p starts the epoch at first. The tombstones of a
// partial snapshot count as ends at first, because the lineage omits the original events.
func (c *checker) recordEpochStart(p *process, first replica.Position) {
	c.epochParents[first.Epoch] = p.machine.Position()
	if p.machine.StateComplete() {
		return
	}
	forEachSnapshotEvent(p.table, p.now(), func(e *locks.Event) {
		if g := c.grants[e.Token]; g != nil && len(g.ends) > 0 && e.Kind == locks.EventTombstone {
			g.ends = append(g.ends, endRecord{position: first})
		}
	})
}

// descendsFrom reports whether the state at a position follows from event without a merge. It
// treats a partial snapshot as complete, so it is valid only for keys that arrived.
func (c *checker) descendsFrom(at, event replica.Position) bool {
	for at.Epoch != event.Epoch && !at.IsZero() {
		at = c.epochParents[at.Epoch]
	}
	return at.Epoch == event.Epoch && at.Seq >= event.Seq
}

// appliedLease returns the lease that g has in the table at a position. A merge that adopts a remote
// lease records it as an event of its own.
func (c *checker) appliedLease(at replica.Position, g *grantRecord) leaseRecord {
	return g.lastLeaseWhere(func(event replica.Position) bool { return c.descendsFrom(at, event) })
}

// lastLease returns the last lease of g that p's state includes, whether or not a merge adopted it.
// If the key of g never arrived with a partial snapshot, it may return a lease that p has not seen.
func (c *checker) lastLease(p *process, g *grantRecord) leaseRecord {
	return g.lastLeaseWhere(func(event replica.Position) bool {
		return c.hasEvent(p, event) || c.descendsFrom(p.machine.Position(), event)
	})
}

// lastLeaseWhere returns the last lease whose event matches, or else the first lease.
func (g *grantRecord) lastLeaseWhere(matches func(event replica.Position) bool) leaseRecord {
	for _, l := range slices.Backward(g.leases) {
		if matches(l.position) {
			return l
		}
	}
	return g.leases[0]
}

// hasGrant reports whether p's state includes g: the original event, or a later one that shows the
// grant in the table, such as the merge of a partial snapshot.
func (c *checker) hasGrant(p *process, g *grantRecord) bool {
	return slices.ContainsFunc(g.leases, func(l leaseRecord) bool { return c.hasEvent(p, l.position) })
}
