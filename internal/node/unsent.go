package node

import (
	"iter"

	"holdfast/internal/locks"
)

// An epoch can end while grants wait at the gate. The next active node cannot tell which of them
// have reached a client, and keeps all for their leases. So the last events of an epoch withdraw
// those that this node knows to be undelivered. A grant with a ticket only becomes Unclaimed: a retry
// at any node still gets it, until the grace period of the next epoch ends.

// withdrawUnsentLocked aborts the gate and withdraws the grants that it has kept from every client.
// In Raft mode it withdraws nothing, because the events would not commit.
func (n *Node) withdrawUnsentLocked(now locks.Time) {
	if n.linearizable {
		n.abortGateLocked()
		return
	}
	extended := map[locks.Token]bool{} // a client knows these, as from a listing
	for r := range n.gatedRepliesLocked() {
		if r.Code == locks.Extended {
			extended[r.Token] = true
		}
	}
	fx := n.getEffects()
	defer n.putEffects(fx)
	for r := range n.gatedRepliesLocked() {
		if r.First && !extended[r.Token] { // the gate is FIFO, so the replies to its repeats are unsent too
			n.table.WithdrawUnsent(now, r.Key, r.Token, fx)
		}
	}
	n.abortGateLocked() // first, because the engine may respond to events by opening the gate
	n.replicateLocked(now, fx)
}

// withdrawAbandonedLocked withdraws the gated grants of closed sessions before a switchover. That
// releases the gate only as it ends the epoch, which is too late for withdrawUndeliveredLocked.
func (n *Node) withdrawAbandonedLocked(now locks.Time) {
	fx := n.getEffects()
	for r := range n.gatedRepliesLocked() {
		if r.First && n.sessions.get(r.To) == nil {
			n.table.Do(now, &locks.Command{Op: locks.OpUndelivered, Session: r.To, Key: r.Key, Token: r.Token}, fx)
		}
	}
	n.replicateLocked(now, fx)
	n.deliverLocked(now, fx)
}

// gatedRepliesLocked yields the gated replies, except those from before a merge or a possible
// takeover: another node may have answered a repeat of their requests.
func (n *Node) gatedRepliesLocked() iter.Seq[*locks.Reply] {
	return func(yield func(*locks.Reply) bool) {
		for _, batch := range n.gate.queue[n.gate.head:] {
			if batch.position.Epoch != n.engine.Position().Epoch || batch.takeovers != n.takeovers.Load() {
				continue
			}
			for i := range batch.fx.Replies {
				if !yield(&batch.fx.Replies[i]) {
					return
				}
			}
		}
	}
}
