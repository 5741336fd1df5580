package link

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/replica"
)

const (
	// secretsPollInterval is how often the links are compared with Config.Secrets.
	secretsPollInterval = 250 * time.Millisecond

	// retiredLinkGrace, plus Config.Timeout and the round trips of one handshake, is how long the dialer
	// has to replace a retired link before it is reported to the owner.
	retiredLinkGrace    = 2 * time.Second
	handshakeRoundTrips = 6
)

// watchSecrets reports retired links that were not replaced in time to the owner. Polling also
// catches a handshake that was in flight during a reload.
func (t *Transport) watchSecrets(ctx context.Context) {
	reported := false
	for sleep(ctx, secretsPollInterval, nil); ctx.Err() == nil; sleep(ctx, secretsPollInterval, nil) {
		overdue := t.markRetired(t.cfg.Secrets(), time.Now())
		if reported || len(overdue) > 0 {
			t.notifyOwner(replica.RetiredLinks{Links: overdue})
		}
		reported = len(overdue) > 0
	}
}

// markRetired marks the links whose secret is not among the accepted ones and wakes
// their dialers. It returns those that have been retired for too long.
func (t *Transport) markRetired(accepted []string, now time.Time) (overdue []replica.RetiredLink) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.links {
		d := t.dialerFor(c.peerRank)
		switch {
		case d == nil: // not a listed peer: the machine refuses it
		case slices.Contains(accepted, c.secret):
			c.retiredAt = time.Time{}
		case c.retiredAt.IsZero():
			c.retiredAt = now
			trySignal(d.linkLost)
		case now.Sub(c.retiredAt) >= retiredLinkGrace+t.cfg.Timeout+handshakeRoundTrips*t.RoundTrip():
			overdue = append(overdue, replica.RetiredLink{Link: c.id, Rejected: d.rejected.Load()})
		}
	}
	return overdue
}

// linksTo reports whether a peer has a link with an accepted secret, and one with a retired secret.
func (t *Transport) linksTo(r replica.Rank) (current, retired bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.links {
		if c.peerRank == r {
			current, retired = current || c.retiredAt.IsZero(), retired || !c.retiredAt.IsZero()
		}
	}
	return current, retired
}
