package client

import (
	"context"

	"holdfast/internal/clientside/lookup"
)

// A new client's first call must not fail only because the name servers are slow. So the limits that
// the client sets itself begin when the first lookups have ended. Later lookups do not count: in an outage
// one follows the other.

// observeFirstLookup returns a context that records its lookups, if e is configured and no attempt there has ended.
func (e *endpoint) observeFirstLookup(ctx context.Context) context.Context {
	c := e.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !e.isUntriedLocked() {
		return ctx
	}
	count := func(change int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		e.firstLookups += change
		c.firstLookupEndedAt = c.clock.now()
		c.notifyChangedLocked()
	}
	return lookup.Observe(ctx, func() { count(1) }, func() { count(-1) })
}

// allowForFirstLookups moves the deadline of t, if that is the client's own limit.
func (c *Client) allowForFirstLookups(t *retry) {
	if t.ownLimit == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	start := max(t.startedAt, c.firstLookupEndedAt)
	for _, e := range c.endpoints[:c.numConfigured] {
		if e.firstLookups > 0 && len(*c.usableConns.Load()) == 0 {
			start = c.clock.now().add(lookup.Timeout)
		}
	}
	t.until = start.add(t.ownLimit)
}
