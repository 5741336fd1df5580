package native

import (
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// A relay that stalls can pass on an acquire after its client has closed the connection. A grant
// that was written cannot be withdrawn, so one whose request may be late stays in the output until
// the client is known to be there. If the connection ends first, it is withdrawn as unsent.

// mayBeLate reports whether a grant has to wait for pauseOutput. The table recognizes late requests
// only by the repeats that it has served itself, so it cannot vouch for a connection that was open
// while another node may have been active. The caller holds c.mu.
func (c *conn) mayBeLate(grant *locks.Reply) bool {
	return grant.Late || c.answersChallenges && c.takeovers != c.srv.possibleTakeovers()
}

// pauseOutput holds back all further output: until the client has answered a challenge or, if it
// cannot do that, for long enough that a relay has passed on its close. The caller holds c.mu.
func (c *conn) pauseOutput() {
	if c.out.pausedAt != nil {
		return
	}
	if c.answersChallenges {
		c.takeovers = c.srv.possibleTakeovers()
		c.out.add(&wire.Reply{Op: wire.OpPing, Status: wire.StatusPush}, uncounted)
	} else {
		time.AfterFunc(node.LateAcquireDelay, c.resumeOutput)
	}
	c.out.pausedAt = c.out.grow()
}

// limitPause ends a pause before it makes the client count as a slow reader. The answer to a
// challenge may be behind any number of pipelined requests.
func (c *conn) limitPause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasBacklog() {
		c.out.pausedAt = nil
	}
}

func (c *conn) resumeOutput() {
	c.mu.Lock()
	paused := c.out.pausedAt != nil
	c.out.pausedAt = nil
	c.mu.Unlock()
	if paused {
		c.Flush()
	}
}
