package client

import (
	"context"
	"time"

	"holdfast/wire"
)

// retry holds one operation's deadline, backoff and failure counts.
type retry struct {
	ctx       context.Context // ends it
	until     instant         // so does this; 0 = none
	patient   bool            // failures do not end it
	discovery time.Duration   // how long nodes may answer without serving before it is given up
	acquiring bool            // an unavailable node is asked again with backoff, not at a fixed interval

	pauses backoff
	since  instant // since when no node has served; 0 = none has been looked for in vain
	anew   instant // when its patience began anew, as it may once: see stoodStill; 0 = it has not
	drops  int     // connections that were lost with the request
	late   int     // requests that were not answered in time
	seen   uint64  // Client.failures when they began to count
}

const (
	// tryTime is how long a request that does not queue waits for its response before it
	// is repeated on another connection.
	tryTime = time.Second
	// noActiveTime is how long nodes may answer without serving before an
	// operation gives up: several times what a failover takes. An acquire that was to
	// wait for less gives up sooner, but not before failoverTime.
	noActiveTime = 10 * time.Second
	// failoverTime is how long after the active was lost an operation goes on
	// although nobody can be reached. The next active is there within two seconds
	// as a rule, but it may be a node that was down itself until then, and the
	// second attempt to reconnect comes up to 5.1 s after the loss.
	failoverTime = 5500 * time.Millisecond
	// A request that was under way for so long before it failed starts a new
	// story: it was not what ended the connection, and it was served. A standby
	// redirects at once; who is redirected after a second waited in line at an active.
	steadyDropped = 250 * time.Millisecond
	steadyMoved   = time.Second

	dropPause = 20 * time.Millisecond

	// A process that comes to itself so much later than it wanted to has given no
	// node the chance to serve: its patience begins anew. Only once, as one that is
	// always late would never give up.
	stoodStill = 250 * time.Millisecond
)

func (c *Client) newRetry(ctx context.Context) retry {
	return retry{ctx: ctx, discovery: noActiveTime, pauses: calm, seen: c.failures.Load()}
}

// newPatientRetry returns a retry that only ctx and until end.
func (c *Client) newPatientRetry(ctx context.Context, until instant) retry {
	t := c.newRetry(ctx)
	t.patient, t.until = true, until
	return t
}

// tryTime is how long the next request waits for its response. It doubles, or a
// network slower than the first would never be heard.
func (t *retry) tryTime() time.Duration { return tryTime << min(t.late, 8) }

// repeat is the client's retry loop. It calls try with a connection to the active node
// until that yields a final result or an error, or t ends.
func (c *Client) repeat(t *retry, now instant, try func(n *conn, now instant) (result, error)) (result, error) {
	for ; ; now = c.clock.now() {
		n := c.pick()
		if n == nil {
			var err error
			if n, err = c.route(t); err != nil {
				return result{}, err
			}
			now = c.clock.now() // waiting for a node is not part of the try
		}
		res, err := try(n, now)
		if err == nil && !res.final() {
			if err = c.prepareRetry(t, &res, now); err == nil {
				continue
			}
		}
		return res, err
	}
}

// prepareRetry waits until the try after res, which was sent at sent, is due. It fails
// if there is to be none.
func (c *Client) prepareRetry(t *retry, res *result, sent instant) error {
	if !t.acquiring && t.ctx.Err() != nil {
		return errStopped
	}
	if se, refused := res.err.(*ServerError); refused && t.acquiring {
		if se.Code != wire.CodeUnavailable || c.pause(t) != nil {
			return se
		}
		return nil
	}
	next, err := c.nextTry(res, sent)
	switch {
	case err != nil || next == 0:
		return err
	case res.err == errDropped:
		return c.dropped(t)
	case res.err == errLate:
		t.late++
	}
	if now := c.clock.now(); t.until != 0 && now >= t.until || next > now && !c.sleep(t, nil, next.sub(now)) {
		return c.noActive()
	}
	return nil
}

// nextTry returns when to repeat a request that was sent at sent and got no final result;
// 0 = at once. It fails if repeating would not help.
func (c *Client) nextTry(res *result, sent instant) (instant, error) {
	se, refused := res.err.(*ServerError)
	switch {
	case res.err == nil:
		c.redirect(res)
		return 0, nil
	case res.err == errUnsent, res.err == errUnconfirmed:
		return 0, nil
	case res.err == ErrClosed, refused && !se.passes():
		return 0, res.err
	}
	c.count.retries.Add(1)
	if res.err == errDropped {
		return c.clock.now().add(dropPause), nil
	}
	return sent.add(c.cfg.releaseEvery), nil
}

// ask is one try of a request that does not queue. It sends r as cl on n and waits for
// the response; if none comes in time the result is errLate. Either way o gets the
// outcome, possibly after ask has returned.
func (c *Client) ask(t *retry, n *conn, cl *call, r *wire.Request, o owner, now instant) (result, error) {
	cl.limit = now.add(t.tryTime())
	if t.until != 0 {
		cl.limit = min(cl.limit, t.until)
	}
	err := n.send(cl, r, now)
	if err != nil {
		cl.res, err = c.unsent(n, err)
	} else if !cl.wait(t.ctx.Done(), 0) && n.withdraw(cl, o, now) {
		if c.closing.Load() {
			return result{}, ErrClosed
		}
		n.doubt()
		return result{conn: n, err: errLate}, nil
	}
	res := cl.res
	o.finish(cl)
	c.calls.put(cl)
	return res, err
}

// unsent turns the error of a send into a result. If the connection has ended, the next
// one is tried.
func (c *Client) unsent(n *conn, err error) (result, error) {
	switch err {
	case ErrClosed:
		return result{conn: n, err: ErrClosed}, ErrClosed
	case errBusy:
		return result{conn: n, err: errBusy}, nil
	}
	c.left(n)
	return result{conn: n, err: errUnsent}, nil
}

// redirect acts on an answer that sends a request elsewhere.
func (c *Client) redirect(res *result) {
	c.count.redirects.Add(1)
	c.emit(Event{Kind: EventMoved, Addr: res.addr, Node: res.node})
	c.moved(res.conn, res.addr, res.node)
}

// pause lets a moment pass before a node is asked again that serves nobody for now.
func (c *Client) pause(t *retry) error {
	now := c.clock.now()
	if t.since == 0 {
		t.since = now
	}
	c.mu.Lock()
	err := c.verdictLocked(t, now, true)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	if !c.sleep(t, nil, t.pauses.next()) {
		return c.noActive()
	}
	return nil
}

// dropped counts a connection that was lost with the request of t, and fails
// once as many have been as are registered. Connections to one node often end
// together: the next try comes a moment later, so that it is not wasted on one
// whose end is just about to be noticed.
func (c *Client) dropped(t *retry) error {
	t.drops++
	if !t.patient && t.drops >= c.configured || c.pick() != nil && !c.sleep(t, nil, dropPause) {
		return c.noActive()
	}
	return nil
}

// steady forgets past troubles if the request, sent at sent, was under way for
// long before it came to res.
func (c *Client) steady(t *retry, res *result, sent instant) {
	long := steadyMoved
	if res.err == errDropped {
		long = steadyDropped
	}
	if c.clock.now().sub(sent) >= long {
		fresh := c.newRetry(t.ctx)
		fresh.until, fresh.patient, fresh.discovery, fresh.acquiring = t.until, t.patient, t.discovery, t.acquiring
		*t = fresh
	}
}

// sleep waits for changed to be closed, or for d (0 = without bound); false means
// that the retry, or the client, has ended.
func (c *Client) sleep(t *retry, changed <-chan struct{}, d time.Duration) (goesOn bool) {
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
