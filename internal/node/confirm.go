package node

import (
	"context"
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// In Raft mode the active node's table holds decisions that may never commit, and
// the node may have been deposed. So reads and notices wait as replies do.

// confirmation waits for a commit. There are as many as reads and notices of two batches.
type confirmation struct {
	at   replica.Position
	done func(committed bool)
}

// Confirm waits until what was read from the table in the given epoch is known to
// have been committed and current. In priority mode it returns at once.
func (n *Node) Confirm(ctx context.Context, epoch locks.Token) error {
	if !n.linearizable {
		return nil
	}
	result := make(chan bool, 1)
	n.BeginConfirm(epoch, func(committed bool) { result <- committed })
	select {
	case committed := <-result:
		if !committed {
			return ErrNotActive
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// BeginConfirm is Confirm for callers that must not wait. done runs under the node's mutex.
func (n *Node) BeginConfirm(epoch locks.Token, done func(committed bool)) {
	n.lock()
	defer n.unlock(nil, nil)
	if n.linearizable && (!n.isActiveLocked() || n.left || epoch != n.epoch) {
		done(false)
		return
	}
	n.afterCommitLocked(done)
}

// afterCommitLocked calls done when all that this active node has decided so far
// has committed, or its epoch has ended. In priority mode it calls it at once.
func (n *Node) afterCommitLocked(done func(committed bool)) {
	if !n.linearizable {
		done(true)
		return
	}
	n.confirmations = append(n.confirmations, confirmation{n.engine.Barrier(), done})
}

// confirmLocked ends the waits that the gate has reached, or all of them at the end of an epoch.
func (n *Node) confirmLocked(committed bool) {
	i := 0
	for ; i < len(n.confirmations) && (!committed || n.safeLocked(n.confirmations[i].at)); i++ {
		n.confirmations[i].done(committed)
	}
	n.confirmations = slices.Delete(n.confirmations, 0, i)
}
