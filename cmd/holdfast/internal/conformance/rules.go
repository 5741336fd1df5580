package conformance

import "slices"

// Rules are all rules, by behaviour.
func Rules() []Rule {
	return slices.Concat(
		driverRules, connectionRules, choiceRules, matchingRules, redirectRules, dropRules, releaseRules, cancelRules, leaseRules, extendRules, pingRules,
		orderingRules, boundRules, ticketRules, replayRules,
	)
}

// driverRules are about the driver alone.
var driverRules = []Rule{
	{0, "the driver answers while an acquire waits, and ends with its input", func(b *bench) {
		n := b.nodes(1)
		b.connected(plain, n...)
		b.acquire("jobs")
		b.acquireOf("jobs")
		id, _, _ := b.lock("other", longLease)
		b.check(b.held(id), "the lock counts as held", "held is false")
	}},
}
