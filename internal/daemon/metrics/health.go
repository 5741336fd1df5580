package metrics

import "holdfast/internal/base/membership"

var (
	servingDesc        = newDesc("serving", "1 while the node grants locks, as /active says, else 0.")
	readyDesc          = newDesc("ready", "1 while /readyz passes, else 0.")
	journalFailingDesc = newDesc("journal_failing", "1 while the journal cannot be written or a write is stalled, else 0.")
	authDiffersDesc    = newDesc("auth_differs", "1 while a peer is known to have other auth tokens or access settings, else 0.")
)

// emitHealth emits the node's verdicts about itself, so that the alerts agree with the probes and
// the health line.
func (e emitter) emitHealth(c *membership.Cluster) {
	e.gauge(servingDesc, oneIf(c.Passes(c.Observer, membership.Serving)))
	e.gauge(readyDesc, oneIf(c.Passes(c.Observer, membership.Ready)))
	e.gauge(journalFailingDesc, oneIf(c.Has(c.Observer, membership.JournalFailing)))
	e.gauge(authDiffersDesc, oneIf(c.Has(c.Observer, membership.AuthDiffers)))
}
