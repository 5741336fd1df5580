package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// checker observes a priority-mode simulation and checks the invariants listed in the package
// comment. It records the first violation.
type checker struct {
	world     *world
	violation string
	verbose   bool
	noLoss    bool // in this profile, no acknowledged result may be lost

	// repliesNeedCopy allows a crash only if a live node knows of everything that was answered. In
	// return, nothing may be lost however far the other nodes lag, and even with async replication.
	repliesNeedCopy bool

	forbidsSplitBrain bool // no link is cut, so two nodes must never serve at once

	grants             map[locks.Token]*grantRecord
	highestToken       map[int]locks.Token   // by rank: the highest token issued, across restarts
	unmarkedCrashes    map[int]unmarkedCrash // by rank: the last such crash
	checksums          map[replica.Position]uint64
	epochParents       map[replica.Epoch]replica.Position  // the position from which each epoch started
	stateDumps         map[replica.Position]string         // table contents by position, if verbose
	queueHistory       map[epochKey][]queueVersion         // each key's queue after every event that changed it
	enqueuedAt         map[locks.Ticket][]replica.Position // the events that enqueued each ticket, oldest first
	waitDeadlines      map[locks.Ticket]time.Duration      // earliest wait deadline of each ticket
	latestAcquires     map[attachment]uint64               // the Ref of each, unless it was answered Moved
	ackedWaiters       []ackedWaiter                       // with noLoss: queue entries that were reported to clients
	highestLostInMerge map[epochKey]locks.Token            // highest token of each key that was superseded in a merge
	releasedTickets    map[locks.Ticket]bool               // tickets whose holder has sent a release
	replyCounts        map[uint64]int
	requests           map[uint64]sentRequest
	holders            map[int][]*client   // by key: the clients that believe they hold it
	lastWrite          map[int]fencedWrite // by key: the last write to the resource that it protects
	lastFailoverAt     time.Duration       // time of the last promotion that was not a switchover
	singleCopyUpTo     replica.Position    // latest position that may legitimately exist on only one node
	stepCount          int

	// Raft mode uses these too.
	slots       map[locks.Token][]issuedSlots // the slots that each token was granted
	versionRose bool                          // some node has raised the cluster version
}

// grantRecord is what the checker knows about one token.
type grantRecord struct {
	issuerRank   int
	key          string
	ticket       locks.Ticket
	position     replica.Position // position of the grant event
	acknowledged bool
	releaseAcked bool          // the release was acknowledged to the holder
	holderGaveUp bool          // the holder sent a release, or was answered NotHolder
	latestExpiry time.Duration // latest possible end of its lease
	leases       []leaseRecord
	ends         []endRecord
}

// leaseRecord is an event that set the deadline of a grant.
type leaseRecord struct {
	position replica.Position
	deadline time.Duration
	final    bool
}

// endRecord is an event that ended a grant.
type endRecord struct {
	position replica.Position
	expired  bool
}

// unmarkedCrash is a crash of a node whose tokens had passed its stored high-water mark after a pause.
type unmarkedCrash struct {
	token, mark locks.Token
	skew        time.Duration
}

type sentRequest struct {
	conn *clientConn
	cmd  locks.Command
}

func newChecker(w *world) *checker {
	c := &checker{
		slots: map[locks.Token][]issuedSlots{}, epochParents: map[replica.Epoch]replica.Position{}, unmarkedCrashes: map[int]unmarkedCrash{},
		world: w, grants: map[locks.Token]*grantRecord{}, highestToken: map[int]locks.Token{}, checksums: map[replica.Position]uint64{}, stateDumps: map[replica.Position]string{},
		queueHistory: map[epochKey][]queueVersion{}, enqueuedAt: map[locks.Ticket][]replica.Position{}, highestLostInMerge: map[epochKey]locks.Token{}, releasedTickets: map[locks.Ticket]bool{}, replyCounts: map[uint64]int{},
		requests: map[uint64]sentRequest{}, holders: map[int][]*client{}, lastWrite: map[int]fencedWrite{}, waitDeadlines: map[locks.Ticket]time.Duration{},
		latestAcquires: map[attachment]uint64{},
	}
	w.checker = c
	return c
}

func (c *checker) fail(format string, args ...any) {
	if c.violation == "" {
		c.violation = fmt.Sprintf("at %v: ", c.world.now) + fmt.Sprintf(format, args...)
		c.world.log("VIOLATION %s", c.violation)
	}
}

// observeEvents checks and records the events that a node decides, before they are replicated.
func (c *checker) observeEvents(p *process, first replica.Position, events []locks.Event) {
	for i := range events {
		at := replica.Position{Epoch: first.Epoch, Seq: first.Seq + replica.Seq(i)}
		if string(events[i].Key) == poolKey { // see pool.go
			continue
		}
		switch e := &events[i]; e.Kind {
		case locks.EventEpoch:
			c.recordEpochStart(p, at)
			c.checkEpochToken(p, e.Token)
		case locks.EventGrant:
			c.checkGrant(p, at, e)
		case locks.EventExtend:
			if g := c.grants[e.Token]; g != nil {
				g.latestExpiry = max(g.latestExpiry, c.world.now+e.Lease)
				g.leases = append(g.leases, leaseRecord{at, c.world.now + e.Lease - e.Overdue, e.Flags&locks.Final != 0})
			}
		case locks.EventEnd, locks.EventTombstone:
			c.checkPromotionGrace(p, at, e)
			if g := c.grants[e.Token]; g != nil {
				c.recordSuperseded(p, g, e)
				if c.noLoss && e.Reason == locks.ByExpiry && c.lastLease(p, g).final {
					c.fail("n%d records token %d as expired after its final extension", p.rank, e.Token)
				}
				g.ends = append(g.ends, endRecord{at, e.Reason == locks.ByExpiry})
			}
		case locks.EventEnqueue:
			c.recordEnqueue(at, e)
		case locks.EventDequeue:
			c.checkTimeout(p, e)
			c.checkPromotionGrace(p, at, e)
			c.recordDequeue(at, e)
		}
		if c.verbose {
			c.world.log("n%d %v event %v %s token %d %s", p.rank, at, events[i].Kind, events[i].Key, events[i].Token, ticketName(events[i].Ticket))
		}
	}
}

func ticketName(t locks.Ticket) string {
	if t.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s.%d", strings.TrimRight(string(t[:8]), "\x00"), t[15])
}

// checkGrant checks invariant 1 and FIFO order: a grant must go to the first waiter, if there is
// one.
func (c *checker) checkGrant(p *process, at replica.Position, e *locks.Event) {
	queue := c.queueAt(at, string(e.Key))
	c.recordDequeue(at, e)
	if g := c.grants[e.Token]; g != nil { // a merge brings it in, with the rest of its lease
		g.leases = append(g.leases, leaseRecord{at, c.world.now + e.Lease, e.Flags&locks.Final != 0})
	}
	if int(e.Token&7) != p.rank { // another node's token, brought in by a merge
		c.checkNotRegranted(p, e)
		return
	}
	if g := c.grants[e.Token]; g != nil {
		if g.issuerRank != p.rank || g.key != string(e.Key) || g.ticket != e.Ticket {
			c.fail("token %d was issued twice: by n%d for %s to %s, and by n%d for %s to %s",
				e.Token, g.issuerRank, g.key, ticketName(g.ticket), p.rank, e.Key, ticketName(e.Ticket))
		}
		c.checkNotRegranted(p, e) // its own token, brought back by a merge
		return
	}
	c.grants[e.Token] = &grantRecord{issuerRank: p.rank, key: string(e.Key), ticket: e.Ticket, position: at, latestExpiry: c.world.now + e.Lease, leases: []leaseRecord{{at, c.world.now + e.Lease, false}}}
	if e.Token <= c.highestToken[p.rank] && !c.allNodesLostTokens() {
		c.fail("n%d issued token %d, which is not above its earlier token %d", p.rank, e.Token, c.highestToken[p.rank])
	}
	c.highestToken[p.rank] = max(c.highestToken[p.rank], e.Token)
	c.checkGrantAfterPause(p, e.Token)
	if len(queue) > 0 && queue[0] != e.Ticket {
		c.fail("n%d grants %s to %s with token %d, but %s was first in the queue", p.rank, e.Key, ticketName(e.Ticket), e.Token, ticketName(queue[0]))
	}
}

// checkNotRegranted checks invariant 7 for a grant that a merge brings in. Expiry does not count as
// an end: a node on which the lease expired knows nothing of a release or an extension elsewhere.
func (c *checker) checkNotRegranted(p *process, e *locks.Event) {
	g := c.grants[e.Token]
	if g == nil || !g.releaseAcked {
		return
	}
	if at, ok := c.findEnd(p, g, false); ok {
		c.fail("n%d restores the grant of %s with token %d in a merge, although its holder released it at log position %s", p.rank, e.Key, e.Token, at)
	}
}

// findEnd returns an event in the history of p's state that ended g. An expiry counts only if
// includeExpiry is set.
func (c *checker) findEnd(p *process, g *grantRecord, includeExpiry bool) (at replica.Position, ok bool) {
	for _, end := range g.ends {
		if (includeExpiry || !end.expired) && c.hasEvent(p, end.position) {
			return end.position, true
		}
	}
	return at, false
}

// hasEvent reports whether p's state includes the event at the given position. It may be called
// under the node's mutex.
func (c *checker) hasEvent(p *process, at replica.Position) bool { return p.machine.Covers(at) }

// allNodesLostTokens reports the first case in which tokens may decrease: every node restarted
// without a disk, within a second of a promotion.
func (c *checker) allNodesLostTokens() bool {
	for _, p := range c.world.nodes {
		if p.up && p.bootAt < c.lastFailoverAt {
			return false
		}
	}
	return !c.world.keepsTokenMark && c.world.now-c.lastFailoverAt < time.Second
}

// lastTokenWasLost reports the second case in which tokens may decrease: no node knows the last
// token that p issued before it crashed, and clocks may be more than half a second apart.
func (c *checker) lastTokenWasLost(p *process) bool {
	g := c.grants[c.highestToken[p.rank]]
	return c.world.largeSkews && !c.world.keepsTokenMark && g != nil && p.bootAt > 0 &&
		!slices.ContainsFunc(c.world.nodes, func(o *process) bool { return o.up && c.hasEvent(o, g.position) })
}

// recordCrash records whether a pause has kept p's stored mark behind its tokens.
func (c *checker) recordCrash(p *process) {
	if token := c.highestToken[p.rank]; c.world.keepsTokenMark && p.pausedSinceMark && token > p.tokenMark {
		c.unmarkedCrashes[p.rank] = unmarkedCrash{token, p.tokenMark, p.skew}
	}
}

// markWasBehind reports the third case in which tokens may decrease: p has crashed ahead of its mark, its
// clock has been set back, and no peer has told it of its last token.
func (c *checker) markWasBehind(p *process) bool {
	crash, ok := c.unmarkedCrashes[p.rank]
	return ok && crash.token == c.highestToken[p.rank] && p.skew < crash.skew && locks.Token(p.machine.Highest()) < crash.token
}

// afterStep checks a process after each thing that it does.
func (c *checker) afterStep(p *process) {
	m := p.machine
	c.stepCount++
	at := m.Position()
	if p.inSync {
		p.lostActiveAt = c.world.now // keeps its value once p is no longer in sync
	}
	if m.Role() == replica.Active && at.Epoch != p.epoch {
		p.epoch = at.Epoch
		c.checkNewEpoch(p)
	}
	if inSync := m.Synced(); inSync != p.inSync {
		p.inSync, p.syncChangedAt = inSync, c.world.now
	}
	if at != p.checkedPosition {
		p.checkedPosition = at
		c.checkStateChecksum(p, at)
	}
	if c.noLoss && !slices.ContainsFunc(c.world.nodes, func(o *process) bool { return o != p && o.up && o.machine.StateComplete() }) {
		c.markSingleCopy(p)
	}
	c.checkFreeze(p)
	if c.forbidsSplitBrain {
		c.checkOnlyOneServes(p)
	}
	for _, member := range c.world.nodes {
		c.checkMember(p, member)
	}
}

// markSingleCopy records that p may have the only copy of its state.
func (c *checker) markSingleCopy(p *process) {
	if at := p.machine.Position(); c.singleCopyUpTo.Less(at) {
		c.singleCopyUpTo = at
	}
}

// checkEpochToken checks invariant 1 for the token that starts an epoch.
func (c *checker) checkEpochToken(p *process, e locks.Token) {
	if int(e&7) != p.rank {
		c.fail("n%d starts epoch %d with a token that only another node may issue", p.rank, e)
	}
	if c.allNodesLostTokens() {
		clear(c.highestToken) // now, because this promotion ends the condition
	} else if c.lastTokenWasLost(p) {
		c.highestToken[p.rank] = 0
	} else if c.markWasBehind(p) {
		c.highestToken[p.rank] = c.unmarkedCrashes[p.rank].mark
	}
	if c.grants[e] != nil || e <= c.highestToken[p.rank] {
		c.fail("n%d starts epoch %d with a token that is already in use or not above its earlier token %d", p.rank, e, c.highestToken[p.rank])
	}
	if heard := locks.Token(p.machine.Highest()); e <= heard {
		c.fail("n%d starts epoch %d, which is not above the highest token that it has seen, %d", p.rank, e, heard)
	}
	c.highestToken[p.rank] = max(c.highestToken[p.rank], e)
	p.epochStartedAt = c.world.now
	if p.machine.Role() != replica.Active {
		p.promotedEpoch = replica.Epoch(e)
	}
	c.checkInheritedQueues(p, replica.Epoch(e))
	c.grants[e] = &grantRecord{issuerRank: p.rank, position: replica.Position{Epoch: replica.Epoch(e), Seq: 1}}
}

// checkStateChecksum checks that all nodes have the same state at the same position, so that a
// standby matches its active node and a switchover loses nothing.
func (c *checker) checkStateChecksum(p *process, at replica.Position) {
	p.node.Inspect(func(m *replica.Machine, t *locks.Table) {
		if c.stepCount%64 == 0 {
			if err := t.Check(); err != nil {
				c.fail("the lock table of n%d is inconsistent: %v", p.rank, err)
			}
		}
		if !m.StateComplete() || at.IsZero() {
			return
		}
		sum := t.Sum()
		if c.verbose && c.stateDumps[at] == "" {
			c.stateDumps[at] = dumpTable(t, p.now())
		}
		if was, ok := c.checksums[at]; !ok {
			c.checksums[at] = sum
		} else if was != sum {
			c.fail("state divergence at log position %s: n%d has\n%s\nbut another node had\n%s", at, p.rank, dumpTable(t, p.now()), cmp.Or(c.stateDumps[at], "(recorded only with -seed)"))
		}
	})
}

// checkFreeze checks invariant 6, and checks the state when a freeze ends.
func (c *checker) checkFreeze(p *process) {
	frozen := p.machine.Frozen()
	switch {
	case !frozen && p.frozenAt != 0: // the freeze may have been for a merge
		p.frozenAt = 0
		c.checkReleasedStayReleased(p)
		c.checkHigherTokenWins(p)
		if p.isAfterBrokenOffer() {
			c.checkNothingLost(p)
		}
	case !frozen:
	case p.frozenAt == 0:
		p.frozenAt, p.freezeLimit = c.world.now, 2500*time.Millisecond+3*c.world.cfg.FailureTimeout+2*(c.world.relinkTime()+c.world.longestRoundTrip())
		if p.node.Status().Reason == replica.WhyStart.String() { // it may wait for a diverged journal
			p.freezeLimit = max(p.freezeLimit, c.world.cfg.RestartWait+c.world.cfg.FailureTimeout)
		}
	case c.world.now-max(p.frozenAt, p.resumedAt) > p.freezeLimit:
		c.fail("n%d has been frozen (active, but granting nothing) for %v; the limit is %v", p.rank, c.world.now-p.frozenAt, p.freezeLimit)
	}
}
