package client

import (
	"context"
	"time"

	"holdfast/wire"
)

// retry holds one operation's deadline, backoff and failure counts.
type retry struct {
	ctx           context.Context // cancels the operation
	until         instant         // deadline; 0 = none
	neverGiveUp   bool            // keep retrying however many failures occur
	searchTimeout time.Duration   // how long to retry while nodes respond but none is active
	isShort       bool            // a try or a limited wait: see knownoutage.go
	takesLock     bool            // see twoclusters.go
	ownLimit      time.Duration   // if not 0, until is this long after startedAt: see firstlookup.go
	startedAt     instant
	acquiring     bool // an unavailable node is retried with backoff, not at a fixed interval
	urgent        bool // it dials while it waits for a connection

	backoff             backoff
	searchingSince      instant // start of the search for an active node; 0 = not searching
	restartedAt         instant // when the search was restarted (see stallThreshold); 0 = never
	drops               int     // tries whose connection ended before the response; see handleDrop
	droppedAt           instant // when the last of them was counted
	timeouts            int     // tries that timed out
	dialFailuresAtStart uint64  // Client.dialFailures when this retry began
}

const (
	// tryTimeout is how long a request that does not queue waits for its response before it is
	// repeated on another connection.
	tryTimeout = time.Second
	// noActiveTimeout is how long an operation retries while nodes respond but none is active:
	// several times what a failover takes. An acquire with a shorter wait gives up sooner: see
	// searchEndLocked.
	noActiveTimeout = 10 * time.Second
	// failoverAllowance is how long after the loss of the active node an operation keeps retrying
	// although no node is reachable. A failover usually takes under two seconds, but the new active
	// node may itself have been down until then, and the second attempt to reconnect comes up to
	// 5.1 s after the loss.
	failoverAllowance = 5500 * time.Millisecond
	// A request that was pending this long before it was dropped or redirected resets the failure
	// counts: it did not cause the drop, and it was being served. A standby redirects immediately,
	// so a redirect after a second comes from an active node's queue.
	longPendingBeforeDrop     = 250 * time.Millisecond
	longPendingBeforeRedirect = time.Second

	delayAfterDrop = 20 * time.Millisecond

	// stallThreshold is how late a wake-up must be to show that this process was paused. No node
	// had a chance to serve it, so the search timeout restarts. That happens only once, or a
	// process that is always late would never give up.
	stallThreshold = 250 * time.Millisecond
)

func (c *Client) newRetry(ctx context.Context) retry {
	return retry{ctx: ctx, searchTimeout: noActiveTimeout, backoff: relaxedBackoff, dialFailuresAtStart: c.dialFailures.Load()}
}

// newUnlimitedRetry returns a retry that ends only with ctx or at until.
func (c *Client) newUnlimitedRetry(ctx context.Context, until instant) retry {
	t := c.newRetry(ctx)
	t.neverGiveUp, t.until = true, until
	return t
}

// newUrgentRetry is newUnlimitedRetry for a release, extension or cleanup. The reconnect interval
// would use up much of its time, so it dials at its retry interval.
func (c *Client) newUrgentRetry(ctx context.Context, until instant) retry {
	t := c.newUnlimitedRetry(ctx, until)
	t.urgent = true
	return t
}

// newLimitedRetry returns a retry that ends with ctx, or WithReleaseRetry's time after now.
func (c *Client) newLimitedRetry(ctx context.Context, now instant) retry {
	t := c.newUnlimitedRetry(ctx, now.add(c.cfg.releaseRetryFor))
	t.startedAt, t.ownLimit = now, c.cfg.releaseRetryFor
	return t
}

// tryTimeout returns how long the next request waits for its response. It doubles after each
// timeout, so that a slow network still gets through.
func (t *retry) tryTimeout() time.Duration { return tryTimeout << min(t.timeouts, 8) }

// runWithRetry is the client's retry loop. It calls try with a connection to the active node until
// that yields a final result or an error, or t ends.
func (c *Client) runWithRetry(t *retry, now instant, try func(n *conn, now instant) (result, error)) (result, error) {
	for ; ; now = c.clock.now() {
		n := c.pickConnFor(t)
		if n == nil {
			var err error
			if n, err = c.awaitConn(t); err != nil {
				return result{}, err
			}
			now = c.clock.now() // waiting for a node is not part of the try
		}
		res, err := try(n, now)
		if err == nil && !res.isFinal() {
			if err = c.prepareRetry(t, &res, now); err == nil {
				continue
			}
		}
		return res, err
	}
}

// prepareRetry waits until the next try is due, given the result and send time of the last. It
// returns an error if there must be no further try.
func (c *Client) prepareRetry(t *retry, res *result, sent instant) error {
	if !t.acquiring && t.ctx.Err() != nil {
		return errStopped
	}
	if se, refused := res.err.(*ServerError); refused && t.acquiring {
		if se.Code != wire.CodeUnavailable || c.backOff(t) != nil {
			return se
		}
		return nil
	}
	next, err := c.nextTry(res, sent)
	switch {
	case err != nil || next == 0:
		return err
	case res.err == errDropped && !res.conn.endedForNewToken() && !res.conn.endedForSuccessor():
		return c.handleDrop(t, res.conn)
	case res.err == errLate:
		t.timeouts++
	}
	if now := c.clock.now(); (t.until != 0 && now >= t.until) || (next > now && !c.sleep(t, nil, next.sub(now))) {
		return c.noActiveErr()
	}
	return nil
}

// nextTry returns when to repeat a request that was sent at sent and got no final result; 0 means
// immediately. It fails if repeating would not help.
func (c *Client) nextTry(res *result, sent instant) (instant, error) {
	se, refused := res.err.(*ServerError)
	switch {
	case res.err == nil:
		c.handleMovedResult(res)
		return 0, nil
	case res.err == errUnsent, res.err == errUnconfirmed, res.err == errReplaced:
		return 0, nil
	case res.err == ErrClosed, refused && !se.isTransient():
		return 0, res.err
	}
	c.counters.retries.Add(1)
	if res.err == errDropped {
		return c.clock.now().add(delayAfterDrop), nil
	}
	return sent.add(c.cfg.retryEvery), nil
}

// sendAndWait makes one try of a request that does not queue. It sends r as cl on n and waits for
// the response; if none comes in time the result is errLate. Either way o gets the outcome,
// possibly after sendAndWait has returned.
func (c *Client) sendAndWait(t *retry, n *conn, cl *call, r *wire.Request, o resultHandler, now instant) (result, error) {
	cl.deadline = now.add(fromMillis(r.WaitMS) + t.tryTimeout())
	if t.until != 0 {
		cl.deadline = min(cl.deadline, t.until)
	}
	err := n.send(cl, r, now)
	if err != nil {
		cl.res, err = c.unsentResult(n, err)
	} else if !cl.wait(t.ctx.Done(), 0) && n.withdraw(cl, o, now) {
		if c.closing.Load() {
			return result{}, ErrClosed
		}
		n.pingSoon()
		return result{conn: n, err: errLate}, nil
	}
	res := cl.res
	o.finishCall(cl)
	c.calls.put(cl)
	return res, err
}

// unsentResult turns the error of a send into a result. If the connection has ended, it is removed
// from the pool so that the next try uses another.
func (c *Client) unsentResult(n *conn, err error) (result, error) {
	switch err {
	case ErrClosed:
		return result{conn: n, err: ErrClosed}, ErrClosed
	case errBusy:
		return result{conn: n, err: errBusy}, nil
	}
	c.removeConn(n)
	return result{conn: n, err: errUnsent}, nil
}

// handleMovedResult counts, reports and follows a redirect response.
func (c *Client) handleMovedResult(res *result) {
	c.counters.redirects.Add(1)
	c.emit(Event{Kind: EventMoved, Addr: res.addr, Node: res.node})
	c.handleRedirect(res.conn, res.addr, res.node)
}

// backOff waits before the next try at a node that is not serving for now. It fails if t should
// give up.
func (c *Client) backOff(t *retry) error {
	now := c.clock.now()
	if t.searchingSince == 0 {
		t.searchingSince = now
	}
	c.mu.Lock()
	err := c.checkGiveUpLocked(t, now, true)
	overdue := c.isOverdueLocked(t, now, true)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	if overdue {
		c.logOutage(t)
	}
	if !c.sleep(t, nil, t.backoff.next()) {
		return c.noActiveErr()
	}
	return nil
}

// handleDrop counts a try that was lost with n, and fails in a crash loop: once there are more drops
// than configured connections. One crash ends all connections to a node, but not at the same time. So
// those that were open at a drop do not count again, and the next try is delayed to avoid them.
func (c *Client) handleDrop(t *retry, n *conn) error {
	if n.openedAt >= t.droppedAt {
		t.drops++
		t.droppedAt = c.clock.now()
		if t.neverGiveUp && t.drops == c.numConfigured+1 {
			c.logOutage(t)
		}
	}
	if (!t.neverGiveUp && t.drops > c.numConfigured) || (c.pickConn() != nil && !c.sleep(t, nil, delayAfterDrop)) {
		return c.noActiveErr()
	}
	return nil
}

// resetIfLongPending resets t's failure counts and backoff if the request, sent at sent, was
// pending for a long time before res.
func (c *Client) resetIfLongPending(t *retry, res *result, sent instant) {
	long := longPendingBeforeRedirect
	if res.err == errDropped {
		long = longPendingBeforeDrop
	}
	if c.clock.now().sub(sent) >= long {
		fresh := c.newRetry(t.ctx)
		fresh.until = t.until
		fresh.neverGiveUp = t.neverGiveUp
		fresh.searchTimeout = t.searchTimeout
		fresh.isShort = t.isShort
		fresh.takesLock = t.takesLock
		fresh.acquiring = t.acquiring
		*t = fresh
	}
}

// sleep waits until changed is closed or d has passed (0 = no limit). It returns false if the retry
// or the client has ended.
func (c *Client) sleep(t *retry, changed <-chan struct{}, d time.Duration) (proceed bool) {
	last := false
	if t.until != 0 {
		left := t.until.sub(c.clock.now())
		if left <= 0 {
			return false
		}
		if d == 0 || left <= d {
			d, last = left, true
		}
	}
	var alarm <-chan time.Time
	if d != 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		alarm = timer.C
	}
	select {
	case <-changed:
		return true
	case <-alarm:
		return !last
	case <-t.ctx.Done():
		return false
	case <-c.closed:
		return false
	}
}
