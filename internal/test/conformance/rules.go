package main

import "slices"

// Rules returns all rules, ordered by behaviour number.
//
// Every rule whose failure can give a key two holders is required, and so is one about what a client
// announces. Of the others, those about orphans and slow failovers may be only recommended.
func Rules() []Rule {
	required := slices.Concat(
		driverRules, connectionRules, connSelectionRules, pipeliningRules, redirectRules, dropRules, releaseRules, cancelRules, leaseRules, extendRules, pingRules,
		extendOrderingRules, boundRules, replacementRules, ticketRules, replayRules, challengeRules, foreignNodeRules, holdersRules, weightRules,
		oldNodeRules, foreignRedirectRules, conflictRules, defaultRules, maxHoldRules, standaloneRules, twoClusterRules, byTokenRules, poolRules,
	)
	recommended := slices.Concat(
		echoRules, attemptRules, inDoubtRules, abandonedRules, unansweredRules, nodeListRules, frozenNodeRules, redialRules, outageRules, poolMessageRules,
	)
	var rules []Rule
	for i, s := range slices.Concat(required, recommended) {
		rules = append(rules, Rule{Behaviour: s.behaviour, Name: s.name, Limits: s.limits, Recommended: i >= len(required), script: s.script})
	}
	slices.SortStableFunc(rules, func(a, b Rule) int { return a.Behaviour - b.Behaviour })
	return rules
}

// scenario is a row in a table of rules. See Rule for the fields.
type scenario struct {
	behaviour    int
	name, limits string
	script       func(b *testbed)
}

// driverRules test the driver itself, not the client.
var driverRules = []scenario{
	{0, "the driver answers while an acquire waits, and ends with its input", "", func(b *testbed) {
		n := b.startNodes(1)
		b.connectClient(defaultOptions, n...)
		b.startAcquire("jobs")
		b.expectAcquire("jobs")
		id, _, _ := b.acquireAndGrant("other", longLease)
		b.check(b.isHeld(id), "the lock counts as held", "held is false")
	}},
}
