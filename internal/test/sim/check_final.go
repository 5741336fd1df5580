package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// checkFinalState checks every acknowledged grant against p's final state.
func (c *checker) checkFinalState(p *process) {
	p.node.Inspect(func(_ *replica.Machine, t *locks.Table) {
		if err := t.Check(); err != nil {
			c.fail("the lock table of n%d is inconsistent: %v", p.rank, err)
		}
		held := heldTokens(t, p.now())
		for _, tok := range c.sortedTokens() {
			g := c.grants[tok]
			_, ended := c.findEnd(p, g, true)
			switch {
			case g.acknowledged && !held[tok] && !ended && (c.hasEvent(p, g.position) || c.noLoss) && c.world.now < c.leaseEnd(p, tok):
				c.fail("lost grant: token %d of %s, granted at log position %s, is missing from n%d at %s, although it was not released and has not expired", tok, g.key, g.position, p.rank, p.machine.Position())
			case c.noLoss && g.releaseAcked && (!ended || held[tok]):
				c.fail("lost release: the release of token %d of %s was acknowledged, but n%d at log position %s has not applied it", tok, g.key, p.rank, p.machine.Position())
			}
		}
	})
}

// leaseEnd returns the time from which a grant may be missing from p without an event that ended
// it, because a merge drops a remote grant whose lease is over. Only a final extension can bring
// that time forward, and only if p's state includes it.
func (c *checker) leaseEnd(p *process, tok locks.Token) time.Duration {
	g := c.grants[tok]
	for _, r := range c.requests {
		if r.cmd.Final && r.cmd.Token == tok {
			return c.lastLease(p, g).deadline
		}
	}
	return g.latestExpiry
}

// convergenceProblem describes why invariant 3 does not hold yet, or returns "". The
// highest-priority running node must be active, with an empty table, and the others in sync with
// it.
func (c *checker) convergenceProblem() string {
	var active *process
	var want string
	upgraded := !slices.ContainsFunc(c.world.nodes, func(p *process) bool { return !p.up || p.release.old })
	for _, p := range c.world.nodes {
		if !p.up {
			continue
		}
		var state string
		p.node.Inspect(func(_ *replica.Machine, t *locks.Table) { state = describeKeys(t, p.now()) })
		if upgraded && p.table.Version() != locks.MaxVersion {
			return fmt.Sprintf("n%d is still at cluster version %d, although every node is upgraded", p.rank, p.table.Version())
		}
		if active == nil {
			active, want = p, state
			if p.machine.Role() != replica.Active || p.machine.Frozen() {
				return fmt.Sprintf("n%d has the highest priority and should be serving, but is %s (frozen: %v)", p.rank, p.machine.Role(), p.machine.Frozen())
			}
			if state != "" {
				return "the active node still has holders or waiters"
			}
			continue
		}
		switch st := p.machine.Status(); {
		case st.Role != replica.Standby || !st.Synced || st.Active != replica.Rank(active.rank):
			return fmt.Sprintf("n%d should be a standby in sync with n%d, but is %s (in sync: %v, follows n%d)", p.rank, active.rank, st.Role, st.Synced, st.Active)
		case st.Position != active.machine.Position():
			return fmt.Sprintf("n%d is at log position %s, but the active node n%d is at %s", p.rank, st.Position, active.rank, active.machine.Position())
		case state != want:
			return fmt.Sprintf("state divergence: n%d has\n%s\nbut the active node n%d has\n%s", p.rank, state, active.rank, want)
		}
	}
	return ""
}

// forEachSnapshotEvent calls fn for each event in a snapshot of t.
func forEachSnapshotEvent(t *locks.Table, now locks.Time, fn func(*locks.Event)) {
	var fx locks.Effects
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = t.Snapshot(now, cursor, math.MaxInt, &fx) // whole keys, so waiters come in their order
		for i := range fx.Events {
			fn(&fx.Events[i])
		}
		fx.Reset()
	}
}

func heldTokens(t *locks.Table, now locks.Time) map[locks.Token]bool {
	all := map[locks.Token]bool{}
	forEachSnapshotEvent(t, now, func(e *locks.Event) {
		if e.Kind == locks.EventGrant {
			all[e.Token] = true
		}
	})
	return all
}

// describeKeys lists each key's holders and its queue in order, without times.
func describeKeys(t *locks.Table, now locks.Time) string {
	keys := map[string]*struct{ held, queue []string }{}
	forEachSnapshotEvent(t, now, func(e *locks.Event) {
		k := keys[string(e.Key)]
		if k == nil {
			k = new(struct{ held, queue []string })
			keys[string(e.Key)] = k
		}
		switch e.Kind {
		case locks.EventGrant:
			k.held = append(k.held, fmt.Sprintf("%d:%s", e.Token, ticketName(e.Ticket)))
		case locks.EventEnqueue:
			k.queue = append(k.queue, ticketName(e.Ticket))
		}
	})
	var out []string
	for name, k := range keys {
		if len(k.held)+len(k.queue) > 0 {
			slices.Sort(k.held)
			out = append(out, fmt.Sprintf("%s: holders %v, queue %v", name, k.held, k.queue))
		}
	}
	slices.Sort(out)
	return strings.Join(out, "\n")
}

func dumpTable(t *locks.Table, now locks.Time) string {
	first, next := t.TombstoneRange()
	return fmt.Sprintf("%s\ntombstones [%d,%d)", describeKeys(t, now), first, next)
}
