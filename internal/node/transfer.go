package node

import (
	"fmt"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

func (c *Config) snapshotChunkSize() int {
	if c.Cluster != nil && c.Cluster.SnapshotChunkSize > 0 {
		return c.Cluster.SnapshotChunkSize
	}
	return 1000
}

// encodeChunkLocked encodes one chunk of a snapshot. The bytes are valid until the next call.
func (n *Node) encodeChunkLocked(now locks.Time, cursor uint64) (run []byte, next uint64) {
	fx := n.getEffects()
	defer n.putEffects(fx)
	next = n.table.Snapshot(now, cursor, n.chunkSize, fx)
	return n.chunkEncoder.Encode(fx.Events), next
}

// takeSnapshotLocked passes the engine one snapshot chunk for a peer.
func (n *Node) takeSnapshotLocked(now locks.Time, a replica.TakeSnapshot) {
	fx := n.getEffects()
	take := n.table.Snapshot
	switch {
	case a.OutcomesOnly:
		take = n.table.SnapshotOutcomes
	case a.Offer:
		take = n.table.SnapshotForMerge
	}
	next := take(now, a.Cursor, n.chunkSize, fx)
	if next == 0 {
		n.transfers.Snapshots++
	}
	run := n.chunkEncoder.Encode(fx.Events)
	n.putEffects(fx)
	n.stepLocked(now, replica.SnapshotChunk{Link: a.Link, Next: next, Run: run})
}

// storeOfferChunkLocked applies a chunk of the state that a peer offers for a merge to a separate
// table on this node's clock.
func (n *Node) storeOfferChunkLocked(now locks.Time, a replica.StashOffer) {
	if n.offeredTables[a.Peer] == nil {
		n.offeredTables[a.Peer] = locks.New(n.cfg.Table)
	}
	if t := n.offeredTables[a.Peer]; exceedsOfferLimit(t.Stats(), &n.cfg.Table) {
		return // merge only what has arrived; no node with these limits can hold more
	}
	n.applyLocked(now, n.offeredTables[a.Peer], a.Run)
}

// exceedsOfferLimit reports whether an offered state is too large to accept more of it. An earlier
// merge may have doubled the peer's state, and the peer may have more memory than this node, so
// limits below the defaults do not apply.
func exceedsOfferLimit(st locks.Stats, limits *locks.Config) bool {
	defaults := locks.DefaultConfig()
	return st.Keys > 2*max(limits.MaxKeys, defaults.MaxKeys) || st.KeyBytes > 2*max(limits.MaxKeyBytes, defaults.MaxKeyBytes) ||
		st.Waiters > 2*max(limits.MaxWaiters, defaults.MaxWaiters)
}

// takeOfferedTable removes and returns the state that a peer has offered.
func (n *Node) takeOfferedTable(r replica.Rank) *locks.Table {
	t := n.offeredTables[r]
	n.offeredTables[r] = nil
	if t == nil {
		panic(fmt.Sprintf("node: the state that node %d offered is not here", r))
	}
	return t
}

// mergeState tracks the merge of a peer's state into this node's. The engine keeps the node frozen
// meanwhile.
type mergeState struct {
	merger *locks.Merger // nil if no merge is in progress
	offer  replica.MergeOffer
}

// beginMergeLocked starts merging a peer's state into this node's. runDue continues it in chunks,
// because peers consider a node dead after a second of silence.
func (n *Node) beginMergeLocked(now locks.Time, a replica.MergeOffer) {
	fx := n.getEffects()
	n.merge = mergeState{n.table.BeginMerge(now, n.takeOfferedTable(a.Peer), fx), a}
	n.replicateLocked(now, fx)
	n.deliverLocked(now, fx)
}

// canContinueMergeLocked reports whether a merge is in progress and may proceed.
func (n *Node) canContinueMergeLocked() bool {
	return n.merge.merger != nil && n.priorityMachine.MayMerge()
}

func (n *Node) mergeChunkLocked(now locks.Time) {
	fx := n.getEffects()
	more := n.merge.merger.Next(now, n.chunkSize, fx)
	n.replicateLocked(now, fx)
	n.deliverLocked(now, fx)
	if !more {
		a := n.merge.offer
		n.merge = mergeState{}
		n.stepLocked(now, replica.OfferMerged(a))
	}
}

func (n *Node) dropOfferLocked(a replica.DropOffer) {
	n.offeredTables[a.Peer] = nil
	if n.merge.offer == replica.MergeOffer(a) {
		n.merge = mergeState{}
	}
}

// tombstoneMarks records where the tombstone list ended at some positions of this epoch, so that it
// can be trimmed up to what every peer has acknowledged.
type tombstoneMarks struct{ list []tombstoneMark }

type tombstoneMark struct {
	seq      replica.Seq
	endIndex uint64 // index after the last tombstone at seq
}

// record adds a mark for the current tombstone range, and drops the marks that are already trimmed.
func (m *tombstoneMarks) record(seq replica.Seq, first, next uint64) {
	drop := 0
	for drop < len(m.list) && m.list[drop].endIndex <= first {
		drop++
	}
	m.list = m.list[:copy(m.list, m.list[drop:])]
	if last := len(m.list) - 1; next > first && (last < 0 || m.list[last].endIndex < next) {
		m.list = append(m.list, tombstoneMark{seq, next})
	}
}

// endAt returns the tombstone index that every node at position seq has reached.
func (m *tombstoneMarks) endAt(seq replica.Seq) (next uint64) {
	for _, mark := range m.list {
		if mark.seq > seq {
			break
		}
		next = mark.endIndex
	}
	return next
}

// trimTombstonesLocked drops the tombstones that no peer needs any more.
func (n *Node) trimTombstonesLocked(now locks.Time, at replica.Position) {
	next := n.tombstoneMarks.endAt(at.Seq)
	if next == 0 {
		return
	}
	fx := n.getEffects()
	n.table.TrimTombstones(next, fx)
	n.replicateLocked(now, fx)
	n.putEffects(fx)
}

// markTombstonesLocked records the current tombstone range if this node is active. It is called on
// every tick.
func (n *Node) markTombstonesLocked() {
	if n.cluster != nil && n.isActiveLocked() {
		first, next := n.table.TombstoneRange()
		n.tombstoneMarks.record(n.engine.Position().Seq, first, next)
	}
}
