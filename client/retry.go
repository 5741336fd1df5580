package client

import (
	"context"
	"time"
)

// retry is the way of one operation from node to node until one serves it.
type retry struct {
	ctx       context.Context // ends it
	until     instant         // so does this; 0 = none
	patient   bool            // failures do not end it
	discovery time.Duration   // how long nodes may answer without serving before it is given up

	pauses backoff
	since  instant // since when no node has served; 0 = none has been looked for in vain
	anew   instant // when its patience began anew, as it may once: see stoodStill; 0 = it has not
	drops  int     // connections that were lost with the request
	late   int     // requests that were not answered in time
	seen   uint64  // Client.failures when they began to count
}

const (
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

// tryTime is how long the next request waits for its answer. It doubles, or a
// network slower than the first would never be heard.
func (t *retry) tryTime() time.Duration { return tryTime << min(t.late, 8) }

// noActiveError lists the nodes that were tried. It is an ErrNoActive, and
// ErrUnauthorized where every node refused the client.
type noActiveError struct {
	tried   string
	refusal error // or nil
}

func (e *noActiveError) Error() string { return ErrNoActive.Error() + ": " + e.tried }

func (e *noActiveError) Is(target error) bool { return target == ErrNoActive }

func (e *noActiveError) Unwrap() error { return e.refusal }

// route returns a usable connection, waiting for one where there is none. Its
// error is ErrClosed or a *noActiveError.
func (c *Client) route(t *retry) (*conn, error) {
	for {
		if n := c.pick(); n != nil {
			return n, nil
		}
		if err := c.look(t); err != nil {
			return nil, err
		}
	}
}

// look waits for the pool to change while the client searches the active. It
// fails when the retry is to be given up.
func (c *Client) look(t *retry) error {
	now := c.clock.now()
	if t.since == 0 {
		t.since = now
	}
	c.mu.Lock()
	changed := c.changed
	answering := c.answeringLocked()
	err := c.verdictLocked(t, now, answering)
	if err != nil || len(*c.usable.Load()) > 0 {
		c.mu.Unlock()
		return err
	}
	limit := c.failoverLocked(t, now) // 0: until somebody has been reached, or could not be
	if answering {
		limit = max(t.since.add(t.discovery).sub(now), 0) // 0: of the patient
	}
	c.discovery.callers++
	first := c.discovery.beginLocked(now)
	c.mu.Unlock()
	c.discovery.set(first)
	goesOn := c.sleep(t, changed, limit)
	c.mu.Lock()
	c.discovery.callers--
	c.mu.Unlock()
	if woke := c.clock.now(); t.anew == 0 && limit > 0 && woke.sub(now.add(limit)) >= stoodStill {
		t.since, t.anew = 0, woke
	}
	if !goesOn {
		return c.noActive()
	}
	return nil
}

// verdictLocked says why t is to be given up, if it is: every registered
// connection has been tried, or those that stand have not served for long.
func (c *Client) verdictLocked(t *retry, now instant, answering bool) error {
	if c.closing.Load() {
		return ErrClosed
	}
	refusal := c.refusalLocked()
	switch {
	case refusal != nil:
	case t.patient:
		return nil
	case answering && now.sub(t.since) < t.discovery:
		return nil
	case !answering && (c.failures.Load()-t.seen < uint64(c.configured) || c.untriedLocked()):
		return nil
	case !answering && c.failoverLocked(t, now) > 0:
		return nil
	}
	return &noActiveError{tried: c.triedLocked(), refusal: refusal}
}

// failoverLocked is how much longer a failover may be under way for t.
func (c *Client) failoverLocked(t *retry, now instant) time.Duration {
	began := max(c.served, t.anew)
	if began == 0 {
		return 0
	}
	return max(began.add(failoverTime).sub(now), 0)
}

// answeringLocked says whether any node is connected.
func (c *Client) answeringLocked() bool {
	for _, m := range c.endpoints {
		if m.conn != nil {
			return true
		}
	}
	return false
}

func (c *Client) noActive() error {
	if c.closing.Load() {
		return ErrClosed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return &noActiveError{tried: c.triedLocked(), refusal: c.refusalLocked()}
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
		fresh.until, fresh.patient, fresh.discovery = t.until, t.patient, t.discovery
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
