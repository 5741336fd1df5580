package client

import (
	"errors"

	"holdfast/wire"
)

// A connection keeps the auth token of its hello. When a node revokes that token, it refuses the
// connection's requests and then closes it. If the client has a newer token by then, neither is
// reported to callers. The connection is dropped like any other, so its requests are repeated and its
// locks are reattached under the usual time limits.

var errTokenReplaced = errors.New("the auth token was replaced")

// refusesReplacedTokenLocked reports whether r refuses an auth token that the client no longer uses.
// It releases n.mu while it gets the token: a stalled file system must not block the goroutine that
// reports lost locks.
func (n *conn) refusesReplacedTokenLocked(r *wire.Reply) bool {
	if r.Status != wire.StatusError || (r.Code != wire.CodeUnauthenticated && r.Code != wire.CodeNotAllowed) {
		return false
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	return n.c.cfg.authToken() != n.authToken
}

// endedForNewToken reports whether n was closed because the auth token was replaced.
func (n *conn) endedForNewToken() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.closeErr == errTokenReplaced
}
