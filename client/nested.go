package client

import (
	"context"
	"errors"

	"holdfast/wire"
)

// A block is the work of Do, TryDo or Lead. Its context records its lock, so that a nested call can
// tell that it would wait for itself while the block goes on extending the lease.

var errWaitsForItself = errors.New("an enclosing Do, TryDo or Lead holds this key, so the call would wait for itself: locks are not reentrant")

// blockContext is the parent of a block's context.
type blockContext struct {
	context.Context
	lock   *Lock
	ticket wire.Ticket
}

type blockKey struct{}

func newBlockContext(l *Lock, sp *acquireSpec) context.Context {
	return &blockContext{sp.parent, l, sp.ticket}
}

func (b *blockContext) Value(key any) any {
	if key == (blockKey{}) {
		return b
	}
	return b.Context.Value(key)
}

// enclosingBlock returns the innermost block of ctx, or nil. A context that cannot end has been
// detached by context.WithoutCancel, and may belong to work that outlives the block.
func enclosingBlock(ctx context.Context) *blockContext {
	b, _ := ctx.Value(blockKey{}).(*blockContext)
	if b == nil || ctx.Done() == nil {
		return nil
	}
	return b
}

// waitsForItself reports whether an acquire would wait without limit for a lock of an enclosing block.
func (c *Client) waitsForItself(ctx context.Context, key string, sp *acquireSpec) bool {
	if sp.flags&wire.FlagTry != 0 || sp.wait != 0 {
		return false
	}
	for b := enclosingBlock(ctx); b != nil; b = enclosingBlock(b.Context) {
		if b.lock.key == key && b.excludes(sp) && !hasOwnDeadline(ctx, b) && c.sharesLocksWith(ctx, b.lock.c) && b.lock.Err() == nil {
			return true
		}
	}
	return false
}

// hasOwnDeadline reports whether ctx limits a wait. A deadline that it shares with the block does not
// count, because the block has no time left after it.
func hasOwnDeadline(ctx context.Context, b *blockContext) bool {
	own, _ := ctx.Deadline()
	shared, _ := b.Deadline()
	return !own.Equal(shared)
}

// excludes reports whether the block's key cannot also be granted as sp specifies. It does not judge
// semaphores, or wildcards, which never equal a resource's name.
func (b *blockContext) excludes(sp *acquireSpec) bool {
	bothShared := b.lock.flags&sp.flags&wire.FlagShared != 0
	return b.lock.slots <= 1 && sp.slots <= 1 && !bothShared && sp.resource == b.lock.Resource() && sp.ticket != b.ticket
}

// sharesLocksWith reports whether both clients are known to use one node or one cluster. It waits
// until c is connected.
func (c *Client) sharesLocksWith(ctx context.Context, other *Client) bool {
	if c == other {
		return true
	}
	t := c.newRetry(ctx)
	mine, err := c.awaitConn(&t)
	theirs := other.pickConn()
	return err == nil && theirs != nil && mine.sharesLocksWith(theirs)
}

// sharesLocksWith reports whether both connections are known to lead to one process or one cluster.
func (n *conn) sharesLocksWith(other *conn) bool {
	instance, cluster := n.welcome.instance, n.cluster.get()
	return (instance != "" && instance == other.welcome.instance) || (cluster != "" && cluster == other.cluster.get())
}
