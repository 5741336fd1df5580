package sim

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// checkNewEpoch checks a node that has just started an epoch.
func (c *checker) checkNewEpoch(p *process) {
	switch p.node.Status().Reason {
	case replica.WhyFailover.String(), replica.WhyStart.String(), replica.WhyOfferBroken.String():
		c.lastFailoverAt = c.world.now
	}
	c.checkReleasedStayReleased(p)
	c.checkNoSplitBrainWithWitness(p)
	c.checkNoSplitBrainWithLateWitness(p)
	if !p.machine.Frozen() || !p.isAfterBrokenOffer() { // otherwise it offers its state again, and checkFreeze takes over
		c.checkNothingLost(p)
	}
}

// isAfterBrokenOffer reports whether p is active in an epoch that it began because its offer failed.
func (p *process) isAfterBrokenOffer() bool {
	return p.machine.Role() == replica.Active && p.node.Status().Reason == replica.WhyOfferBroken.String()
}

// checkNothingLost checks that p, which is about to serve, has all that clients were told of.
func (c *checker) checkNothingLost(p *process) {
	if !c.noLoss {
		return
	}
	for _, t := range c.sortedTokens() {
		if g := c.grants[t]; g.acknowledged && !c.hasGrant(p, g) {
			c.fail("lost grant: n%d starts epoch %d without token %d, which was granted at log position %s and acknowledged to the client", p.rank, p.epoch, t, g.position)
		}
	}
	for _, waiter := range c.ackedWaiters {
		if !c.hasEvent(p, waiter.position) {
			c.fail("lost waiter: n%d starts epoch %d without ticket %s, which was queued at log position %s and acknowledged to the client", p.rank, p.epoch, ticketName(waiter.ticket), waiter.position)
		}
	}
}

// checkReleasedStayReleased checks invariant 7 at the start of an epoch and after a merge: no grant
// is held whose release is in the state's history.
func (c *checker) checkReleasedStayReleased(p *process) {
	p.node.Inspect(func(_ *replica.Machine, t *locks.Table) {
		for tok := range heldTokens(t, p.now()) {
			g := c.grants[tok]
			if g == nil || !g.releaseAcked {
				continue
			}
			if at, ok := c.findEnd(p, g, false); ok {
				c.fail("n%d in epoch %d still has the grant with token %d of %s, which its holder released at log position %s", p.rank, p.epoch, tok, g.key, at)
			}
		}
	})
}

// recordSuperseded records a grant that a merge ended while its client still believed that it held
// the lock.
func (c *checker) recordSuperseded(p *process, g *grantRecord, e *locks.Event) {
	if g.holderGaveUp || c.releasedTickets[g.ticket] || len(g.ends) > 0 || e.Reason != locks.BySupersede {
		return
	}
	k := epochKey{p.machine.Position().Epoch, g.key}
	c.highestLostInMerge[k] = max(c.highestLostInMerge[k], e.Token)
}

// checkHigherTokenWins checks that a merge keeps the higher of two exclusive grants of a key.
func (c *checker) checkHigherTokenWins(p *process) {
	for i, k := range keyUsages {
		if k.slots > 1 || k.sharedOneIn > 0 {
			continue
		}
		v := p.table.View(0, []byte(keyName(i)), 1, 0)
		if lost := c.highestLostInMerge[epochKey{p.epoch, keyName(i)}]; len(v.Holders) > 0 && v.Holders[0].Token < lost {
			c.fail("the merge on n%d kept token %d of %s and ended token %d, but the higher token must win", p.rank, v.Holders[0].Token, keyName(i), lost)
		}
	}
}

// checkNoSplitBrainWithWitness checks that a broken link between two nodes causes no split brain if
// a third node reaches both. Nodes and paths must have been stable long enough for every node to
// have heard from the others.
func (c *checker) checkNoSplitBrainWithWitness(p *process) {
	steady := 3*time.Second + c.world.relinkTime()
	if reason := p.node.Status().Reason; p.promotedEpoch != p.epoch || reason != replica.WhyFailover.String() && reason != replica.WhyStart.String() {
		return // not a failover: it was already active, or replaced a node that was
	}
	for _, a := range c.world.nodes {
		if a == p || !a.isStableFor(steady) || a.machine.Role() != replica.Active || a.machine.Frozen() || c.world.now-a.epochStartedAt < steady {
			continue
		}
		for _, third := range c.world.nodes {
			if third != p && third != a && third.isStableFor(steady) && p.isStableFor(steady) && third.canLinkTo(a) && third.canLinkTo(p) &&
				c.world.isPathStable(third.rank, a.rank, steady) && c.world.isPathStable(third.rank, p.rank, steady) {
				c.fail("split brain: n%d becomes active while n%d is active, although n%d can reach both", p.rank, a.rank, third.rank)
			}
		}
	}
}

// checkNoSplitBrainWithLateWitness is the same check for a third node that found the active node
// only just before p lost it, and whose messages are slow. p must ask its peers before promoting
// itself.
func (c *checker) checkNoSplitBrainWithLateWitness(p *process) {
	steady := 2*time.Second + c.world.relinkTime()
	if p.promotedEpoch != p.epoch || p.node.Status().Reason != replica.WhyFailover.String() || !p.isStableFor(steady) {
		return
	}
	for _, a := range c.world.nodes {
		if a == p || !a.isStableFor(steady) || a.machine.Role() != replica.Active || a.machine.Frozen() {
			continue
		}
		for _, third := range c.world.nodes {
			if third != p && third != a && third.isStableFor(steady) && third.isInSyncWith(a) && third.syncChangedAt < p.lostActiveAt && third.canLinkTo(p) &&
				c.world.extraRoundTrip(third.rank, p.rank, c.world.now-steady) <= 700*time.Millisecond && c.world.extraRoundTrip(third.rank, a.rank, third.syncChangedAt) == 0 {
				c.fail("split brain: n%d becomes active while n%d is active, %v after losing contact with it, although n%d was in sync with the active node and reachable", p.rank, a.rank, c.world.now-p.lostActiveAt, third.rank)
			}
		}
	}
}

func (c *checker) sortedTokens() []locks.Token {
	all := make([]locks.Token, 0, len(c.grants))
	for t := range c.grants {
		all = append(all, t)
	}
	slices.Sort(all)
	return all
}
