package conformance

import "slices"

// Rules returns all rules, ordered by behaviour number.
func Rules() []Rule {
	return slices.Concat(
		driverRules, connectionRules, connSelectionRules, pipeliningRules, redirectRules, dropRules, releaseRules, cancelRules, leaseRules, extendRules, pingRules,
		extendOrderingRules, boundRules, replacementRules, ticketRules, replayRules,
	)
}

// driverRules test the driver itself, not the client.
var driverRules = []Rule{
	{0, "the driver answers while an acquire waits, and ends with its input", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		b.startAcquire("jobs")
		b.expectAcquire("jobs")
		id, _, _ := b.acquireAndGrant("other", longLease)
		b.check(b.isHeld(id), "the lock counts as held", "held is false")
	}},
}
