package client

import "time"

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
