package client

import (
	"context"

	"holdfast/wire"
)

// Ready waits until the active node is connected. If ctx ends first, the error is
// ctx's together with ErrNoActive. It fails at once with ErrUnauthorized if every node
// refuses the client, with ErrNoActive if all addresses are HTTP ports, and with
// ErrClosed.
func (c *Client) Ready(ctx context.Context) error {
	t := c.newPatientRetry(ctx, 0)
	if _, err := c.findActive(&t); err != nil {
		return withContext(ctx, err)
	}
	return nil
}

// findActive returns a connection that leads to the active, waiting for one
// where there is none.
func (c *Client) findActive(t *retry) (*conn, error) {
	for {
		n, err := c.route(t)
		if err != nil || c.isActive(n) {
			return n, err
		}
		if err := c.probe(t, n); err != nil {
			return nil, err
		}
	}
}

// isActive says whether n is known to lead to the active.
func (c *Client) isActive(n *conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n.m.conn == n && n.name() == c.active
}

// probeKey is a key that nobody holds with token 0, which is never given.
const probeKey = "holdfast-ready"

// probe finds out whether n leads to the active, which a node tells only in the
// hello and to those who want something: it releases what is not held.
func (c *Client) probe(t *retry, n *conn) error {
	res, err := c.ask(t, n, c.calls.get(probeKey), &wire.Request{Op: wire.OpRelease}, ignore{}, c.clock.now())
	switch {
	case err != nil:
		return err
	case t.ctx.Err() != nil:
		return c.noActive()
	case res.err == nil && res.status == wire.StatusMoved:
		c.redirect(&res)
		return nil
	case res.err == nil || refused(res.err):
		c.serves(n)
		return nil
	}
	return c.pause(t)
}

// refused says whether err is the answer of a node that serves, but not this
// key to this client.
func refused(err error) bool {
	se, ok := err.(*ServerError)
	return ok && se.Code == wire.CodeNotAllowed
}

// serves notes that n leads to the active, whatever its node said before: of two requests that a node answers around
// its promotion, one is told that it is a standby and the next is served.
func (c *Client) serves(n *conn) {
	c.mu.Lock()
	here := n.m.conn == n
	changed := here && c.active != n.name()
	if here {
		c.hearsay = 0
		c.setActiveLocked(n.name())
		c.relistLocked()
	}
	c.mu.Unlock()
	if changed {
		c.activeChanged(n.m.addr, n.name())
	}
}
