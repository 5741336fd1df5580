package native

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// A relay that stalls can pass on an acquire after its client has closed the connection. The table
// recognizes such a request only by the repeats that it has served itself. So a connection that was
// open while another node may have been active has to show that its client is still there, by
// answering a challenge. Until then:
//
//   - An acquire does not run, nor do its batch and later requests. Withdrawing its grant would not be
//     enough, because the node can lose its role in between.
//   - A grant for an earlier request stays in the output, because one that was written cannot be
//     withdrawn. If the connection ends first, it is withdrawn as unsent.

// challengeState is guarded by conn.mu. Only the reader writes confirmed and deferred, so it may read
// them without the mutex.
type challengeState struct {
	confirmed uint64 // Node.PossibleTakeovers at the hello, or at the last challenge that was answered
	sentAt    uint64 // Node.PossibleTakeovers at the last challenge
	pending   bool   // the last challenge has not been answered
	deferred  []byte // frames that wait for the answer
}

// needsChallenge reports whether another node may have been active since the client last showed that
// it is there. The caller is the reader, holds c.mu, or runs while the reader waits in Session.Do.
func (c *conn) needsChallenge() bool {
	return c.answersChallenges && c.challenge.confirmed != c.srv.possibleTakeovers()
}

// sendChallenge sends a challenge unless one is pending. The caller holds c.mu.
func (c *conn) sendChallenge() {
	if !c.challenge.pending {
		c.challenge.pending, c.challenge.sentAt = true, c.srv.possibleTakeovers()
		c.out.addBeforePause(&wire.Reply{Op: wire.OpPing, Status: wire.StatusPush})
	}
}

// Admit refuses a batch with an acquire if the connection needs a challenge. That is decided only as
// the batch runs, because the node can learn of a takeover while the batch waits.
func (c *conn) Admit(batch []locks.Command) bool {
	isAcquire := func(cmd locks.Command) bool { return cmd.Op == locks.OpAcquire }
	return !c.needsChallenge() || !slices.ContainsFunc(batch, isAcquire)
}

// deferBatch keeps the requests of a refused batch until a challenge is answered. They are the first
// to be deferred, because nothing joins a batch while others are.
func (c *conn) deferBatch(b *batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.challenge.deferred = slices.Clone(b.frames)
	c.sendChallenge()
}

// handleOrDefer handles r, which was decoded from frame, unless it has to wait for a challenge.
func (c *conn) handleOrDefer(r *wire.Request, frame []byte, b *batch) closeReason {
	invalid := r.Check()
	if invalid != nil || !c.mayJoin(r, b) {
		c.runBatch(b)
	}
	switch {
	case r.Op == wire.OpPing && r.Flags == wire.FlagEcho && c.answersChallenges:
		r.Flags = 0 // it answers only this challenge, even if it is deferred again
		c.deferFrame(wire.AppendRequest(nil, r))
		return c.endChallenge(b)
	case c.challenge.deferred != nil:
		c.deferFrame(frame)
		return stillOpen
	}
	reason := c.handleRequest(r, invalid, b)
	if c.answersChallenges && b.n > 0 {
		b.frames = append(b.frames, frame...)
	}
	return reason
}

func (c *conn) deferFrame(frame []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.challenge.deferred = append(c.challenge.deferred, frame...)
}

// endChallenge resumes the output and handles the deferred requests. It overwrites b.request.
func (c *conn) endChallenge(b *batch) closeReason {
	c.mu.Lock()
	if c.challenge.pending {
		c.challenge.confirmed = c.challenge.sentAt
	}
	frames := c.challenge.deferred
	c.challenge.pending, c.challenge.deferred = false, nil
	if c.out.pausedAt != nil && c.needsChallenge() { // the answer may be older than a further takeover
		c.sendChallenge()
	} else {
		c.out.pausedAt = nil
	}
	c.mu.Unlock()
	for len(frames) > 0 {
		n, _ := b.request.Decode(frames) // it has been decoded before
		if reason := c.handleOrDefer(&b.request, frames[:n], b); reason != stillOpen {
			return reason
		}
		frames = frames[n:]
	}
	c.runBatch(b)
	return stillOpen
}

// limitWait stops waiting for the client before the unread replies or the deferred requests grow
// large. The answer to a challenge may be behind any number of pipelined requests.
func (c *conn) limitWait(b *batch) closeReason {
	c.mu.Lock()
	tooLarge := (c.out.pausedAt != nil && c.hasBacklog()) || len(c.challenge.deferred) > c.backlogBytes()
	if tooLarge {
		c.challenge.sentAt = c.srv.possibleTakeovers() // so that no further challenge follows
	}
	c.mu.Unlock()
	if tooLarge {
		return c.endChallenge(b)
	}
	return stillOpen
}

// mayBeLate reports whether a grant has to wait for pauseOutput. The caller holds c.mu.
func (c *conn) mayBeLate(grant *locks.Reply) bool { return grant.Late || c.needsChallenge() }

// pauseOutput holds back all further output: until the client has answered a challenge or, if it
// cannot do that, for long enough that a relay has passed on its close. The caller holds c.mu.
func (c *conn) pauseOutput() {
	if c.out.pausedAt != nil {
		return
	}
	if c.answersChallenges {
		c.sendChallenge()
	} else {
		time.AfterFunc(node.LateAcquireDelay, c.resumeOutput)
	}
	c.out.pausedAt = c.out.grow()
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
