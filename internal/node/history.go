package node

import (
	"slices"

	"holdfast/internal/history"
	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// keptStagingBytes is the largest staging buffer that is reused.
const keptStagingBytes = 1 << 20

// historyState passes the table's endings on once they have committed.
type historyState struct {
	// Static after construction.
	store *history.Store
	audit *history.Audit

	// Guarded by Node.mu.
	staged   history.Batch
	recorded replica.Position // Raft: log entries that begin before it are in the store
	rebuilds uint64           // snapshots received
}

// History returns the holds and waits that have ended.
func (n *Node) History() *history.Store { return n.history.store }

// Audit returns the audit log, which the caller has to Run.
func (n *Node) Audit() *history.Audit { return n.history.audit }

// Rebuilds counts the snapshots received. Each stands for events that History may have missed.
func (n *Node) Rebuilds() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.history.rebuilds
}

// startTable makes the table and the history that observes it.
func (n *Node) startTable() {
	h := &n.history
	h.store = history.New(n.cfg.HistoryBytes, n.clock.wall, n.clock.now())
	h.audit = history.NewAudit(n.cfg.AuditPrefixes, n.clock.wall)
	holds := h.store.Enabled() || h.audit.Enabled()
	n.table = locks.New(n.cfg.Table)
	n.table.OnEnd(func(e *locks.Ending) {
		if holds || e.Token == 0 { // the feed needs the waits in any case
			h.staged.Add(e)
		}
	})
}

// take returns what was staged. It is valid until the table is used again.
func (h *historyState) take() history.Batch {
	b := h.staged
	if h.staged = b[:0]; cap(b) > keptStagingBytes {
		h.staged = nil
	}
	return b
}

// recordDecidedLocked records the endings that this node has decided. It must run just before
// the engine gets their events, so that it waits for the log entry that will carry them.
func (n *Node) recordDecidedLocked() {
	switch b := n.history.take(); {
	case len(b) == 0:
	case !n.linearizable:
		n.publishLocked(b)
	default:
		kept, end := slices.Clone(b), n.engine.Position()
		end.Seq += replica.Seq(n.enc.Len())
		n.afterCommitLocked(func(committed bool) {
			if committed { // otherwise the replay of the log shows what did commit
				n.history.recorded = end
				n.publishLocked(kept)
			}
		})
	}
}

// publishLocked is the only source of audit lines, so a cluster writes each record at most once.
func (n *Node) publishLocked(b history.Batch) {
	n.history.store.Add(b)
	n.history.audit.Add(b)
	b.EachWait(n.feedWaitLocked)
}

// recordAppliedLocked records the endings among the replicated events that were just applied.
func (n *Node) recordAppliedLocked() {
	b := n.history.take()
	if len(b) == 0 || n.linearizable && !n.history.advance(n.engine.Position()) {
		return
	}
	n.history.store.Add(b)
	if n.engine.Role() == replica.Standby {
		b.EachWait(n.feedWaitLocked)
	}
}

// advance reports whether the Raft entry that begins at a position is new. The first entry of
// a replay has no position, and is applied to the table that is about to be discarded.
func (h *historyState) advance(begin replica.Position) bool {
	if begin.IsZero() || begin.Less(h.recorded) {
		return false
	}
	h.recorded = replica.Position{Epoch: begin.Epoch, Seq: begin.Seq + 1}
	return true
}

// recordRestoredLocked records the endings of a journal entry. Raft mode imports only a journal's locks.
func (n *Node) recordRestoredLocked() {
	if b := n.history.take(); !n.linearizable {
		n.history.store.Add(b)
	}
}
