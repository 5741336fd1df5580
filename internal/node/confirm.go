package node

import (
	"context"
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// In Raft mode the active node's table holds decisions that may never commit, and the node may have
// been deposed. Reads and feed notices therefore wait for a commit, as replies do.

// confirmation is a callback that waits for a position to commit. Only those of the batches in
// flight and of the next one are pending.
type confirmation struct {
	position replica.Position
	done     func(committed bool)
}

// Confirm waits until what was read from the table in the given epoch is known to have been
// committed and current. In priority mode it is AwaitReadable.
func (n *Node) Confirm(ctx context.Context, epoch locks.Token) error {
	if !n.linearizable {
		return n.AwaitReadable(ctx)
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

// AwaitReadable waits while a node in priority mode cannot tell that its table is current, as after a
// pause or during a merge. The error is ErrNotActive or the cause of ctx. In Raft mode it returns
// immediately.
func (n *Node) AwaitReadable(ctx context.Context) error {
	for !n.linearizable {
		changed, err := n.checkReadable()
		if changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// checkReadable returns the result of AwaitReadable, or a channel that is closed when to ask again.
func (n *Node) checkReadable() (<-chan struct{}, error) {
	_, now := n.beginRequestSection()
	defer n.finishSection()
	switch d := n.dispositionLocked(now); {
	case d == redirectRequest:
		return nil, ErrNotActive
	case n.priorityMachine.MayRead(engineTime(now)):
		return nil, nil
	}
	if n.serviceChanged == nil {
		n.serviceChanged = make(chan struct{})
	}
	return n.serviceChanged, nil
}

// wakeReadsLocked makes AwaitReadable look again.
func (n *Node) wakeReadsLocked() {
	if n.serviceChanged != nil {
		close(n.serviceChanged)
		n.serviceChanged = nil
	}
}

// BeginConfirm is the non-blocking form of Confirm in Raft mode. done runs under the node's mutex.
func (n *Node) BeginConfirm(epoch locks.Token, done func(committed bool)) {
	n.beginRequestSection()
	defer n.finishSection()
	if n.linearizable && (!n.isActiveLocked() || n.stopped || epoch != n.epoch) {
		done(false)
		return
	}
	n.afterCommitLocked(done)
}

// afterCommitLocked calls done when everything that this active node has decided so far has
// committed, or its epoch has ended. In priority mode it calls done immediately.
func (n *Node) afterCommitLocked(done func(committed bool)) {
	if !n.linearizable {
		done(true)
		return
	}
	n.confirmations = append(n.confirmations, confirmation{n.engine.Barrier(), done})
}

// resolveConfirmationsLocked runs the confirmations whose positions have committed. If committed is
// false, as at the end of an epoch, it fails all of them.
func (n *Node) resolveConfirmationsLocked(committed bool) {
	i := 0
	for ; i < len(n.confirmations) && (!committed || n.isDurableLocked(n.confirmations[i].position)); i++ {
		n.confirmations[i].done(committed)
	}
	n.confirmations = slices.Delete(n.confirmations, 0, i)
}
