package replica

import (
	"fmt"
	"time"
)

// invariantChecker checks safety invariants while a simulated cluster runs, and records the first
// violation.
type invariantChecker struct {
	cluster        *simCluster
	firstViolation string

	issuedBy       map[Token]int // the rank of the node that issued each token
	highestToken   map[int]Token // the highest token that each node has issued or seen, across restarts
	stateAt        map[Position]string
	endPositions   map[Token][]Position
	releasedTokens map[Token]bool // tokens whose release was confirmed to the holder
	responseCounts map[uint64]int
	lastFailoverAt time.Duration // when the last failover happened
}

func newInvariantChecker(w *simCluster) *invariantChecker {
	c := &invariantChecker{
		cluster: w, issuedBy: map[Token]int{}, highestToken: map[int]Token{}, stateAt: map[Position]string{},
		endPositions: map[Token][]Position{}, releasedTokens: map[Token]bool{},
		responseCounts: map[uint64]int{},
	}
	w.checker = c
	return c
}

func (c *invariantChecker) fail(format string, args ...any) {
	if c.firstViolation == "" {
		c.firstViolation = fmt.Sprintf("at %v: ", c.cluster.now) + fmt.Sprintf(format, args...)
		c.cluster.log("FAULT %s", c.firstViolation)
	}
}

// checkToken checks that a token is unique and higher than any that the node has issued or seen.
func (c *invariantChecker) checkToken(n *simNode, t Token) {
	if by, ok := c.issuedBy[t]; ok {
		c.fail("token %d was taken by n%d and again by n%d", t, by, n.rank)
	}
	c.issuedBy[t] = n.rank
	if t <= c.highestToken[n.rank] && !c.tokensMayRegress() {
		c.fail("n%d took token %d after it took or heard of %d", n.rank, t, c.highestToken[n.rank])
	}
	c.observeToken(n, t)
}

// tokensMayRegress reports the one case in which tokens may decrease: every running node has
// restarted since a failover less than a second ago.
func (c *invariantChecker) tokensMayRegress() bool {
	for _, n := range c.cluster.nodes {
		if n.up && n.bootedAt < c.lastFailoverAt {
			return false
		}
	}
	return c.cluster.now-c.lastFailoverAt < time.Second
}

func (c *invariantChecker) observeToken(n *simNode, t Token) {
	c.highestToken[n.rank] = max(c.highestToken[n.rank], t)
}

func (c *invariantChecker) checkEpoch(n *simNode, e Token) {
	if e>>3 <= n.machine.highestToken>>3 {
		c.fail("n%d began epoch %d, but has heard of token %d", n.rank, e, n.machine.highestToken)
	}
}

// checkAfterInput checks a node's invariants after each top-level input.
func (c *invariantChecker) checkAfterInput(n *simNode) {
	m := n.machine
	if m.activationReason != 0 {
		c.fail("n%d: an activation was left unanswered", n.rank)
	}
	// Comparing states is expensive, so do it only when the position has changed and on every 32nd
	// input.
	if n.checkCount++; m.stateComplete && !m.pos.IsZero() && (n.lastCheckedPos != m.pos || n.checkCount%32 == 0) {
		n.lastCheckedPos = m.pos
		c.checkSameState(n)
	}
	c.checkFreezeLimit(n)
	if m.role == Active && n.frozen != (m.freezeCauses != 0) {
		c.fail("n%d: the owner and the machine differ about frozen", n.rank)
	}
}

// checkSameState checks that all nodes have the same state at a given position. It follows that a
// standby has a prefix of the active node's history, and that a switchover loses nothing.
func (c *invariantChecker) checkSameState(n *simNode) {
	state := n.state.String()
	if was, ok := c.stateAt[n.machine.pos]; !ok {
		c.stateAt[n.machine.pos] = state
		c.checkNoRevivedGrant(n)
	} else if was != state {
		c.fail("n%d has at %s\n  %s\nanother node had\n  %s", n.rank, n.machine.pos, state, was)
	}
}

// checkNoRevivedGrant checks that an active node does not hold a grant whose confirmed release is
// on its lineage.
func (c *invariantChecker) checkNoRevivedGrant(n *simNode) {
	if n.machine.role == Active {
		for k, g := range n.state.holders {
			if at, ok := c.endOnLineage(n, g.token); ok && c.releasedTokens[g.token] {
				c.fail("n%d grants %s to %s with token %d again, which its holder released at %s", n.rank, k, g.ticket, g.token, at)
			}
		}
	}
}

func (c *invariantChecker) endOnLineage(n *simNode, t Token) (Position, bool) {
	for _, at := range c.endPositions[t] {
		if n.machine.lineage.covers(n.machine.pos, at) {
			return at, true
		}
	}
	return Position{}, false
}

// checkGrantAfterPause checks that a node that resumes from a detectable pause grants nothing if a
// peer that it was linked to, and can still reach, became active in a later epoch meanwhile.
func (c *invariantChecker) checkGrantAfterPause(n *simNode, t Token) {
	resumedAt := n.bootedAt + time.Duration(n.resumedAt)
	for _, o := range c.cluster.nodes {
		if o == n || !o.up || o.paused || o.machine.role != Active || n.pausedAt == 0 || n.epochStartedAt >= resumedAt || o.epochStartedAt <= n.pausedAt || o.epochStartedAt >= resumedAt || resumedAt-n.pausedAt <= n.machine.maxTickGap()+tickInterval || !n.linkedAtPause.has(Rank(o.rank)) ||
			c.cluster.isPartitioned(o.rank, n.rank) || c.cluster.isPartitioned(n.rank, o.rank) || n.now().Sub(n.resumedAt) > 500*time.Millisecond {
			continue
		}
		if o.machine.pos.Epoch > n.machine.pos.Epoch {
			c.fail("n%d, back from a pause, grants token %d beside n%d, which became active meanwhile", n.rank, t, o.rank)
		}
	}
}

func (c *invariantChecker) recordEnd(t Token, at Position) {
	c.endPositions[t] = append(c.endPositions[t], at)
}

// checkSingleResponse checks that each request gets at most one response, and records confirmed
// releases.
func (c *invariantChecker) checkSingleResponse(n *simNode, r clientRequest, a clientResponse) {
	if c.responseCounts[r.id]++; c.responseCounts[r.id] > 1 {
		c.fail("n%d answers request %d a second time: %s", n.rank, r.id, a.code)
	}
	if a.code == "released" {
		c.releasedTokens[a.token] = true
	}
}

// checkFreezeLimit checks that requests are not parked for longer than maxFreeze plus the
// failure-detection timeout.
func (c *invariantChecker) checkFreezeLimit(n *simNode) {
	m, limit := n.machine, n.machine.maxFreeze()+c.cluster.cfg.FailureTimeout
	if held := m.now.Sub(max(m.frozenAt, n.resumedAt)); m.role == Active && m.freezeCauses != 0 && held > limit {
		c.fail("n%d is frozen for %v", n.rank, held)
	}
	if held := m.now.Sub(max(m.redirect.frozenAt, n.resumedAt)); m.redirect.pending && held > limit {
		c.fail("n%d keeps its clients parked for %v", n.rank, held)
	}
}
