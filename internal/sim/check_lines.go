package sim

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// Invariant 4 for those who wait with a ticket: whatever a reign begins with, be
// it handed over, replicated, fetched or out of a journal, has everyone in line
// who stood there at the position that it descends from, in the same order.

// lineKey is a key in one reign.
type lineKey struct {
	epoch replica.Epoch
	key   string
}

// line is who waits for a key from one event on.
type line struct {
	from    replica.Seq
	tickets []locks.Ticket
}

// place is one in line that its client was told of.
type place struct {
	ticket locks.Ticket
	at     replica.Position // of the event
}

// line returns who waits for a key at a position, by the events that its active decided.
func (c *checker) line(at replica.Position, key string) []locks.Ticket {
	all := c.lines[lineKey{at.Epoch, key}]
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].from <= at.Seq {
			return all[i].tickets
		}
	}
	return nil
}

func (c *checker) setLine(at replica.Position, key string, tickets []locks.Ticket) {
	k := lineKey{at.Epoch, key}
	c.lines[k] = append(c.lines[k], line{at.Seq, tickets})
}

func (c *checker) enqueued(at replica.Position, e *locks.Event) {
	c.queued[e.Ticket] = at
	if _, repeated := c.waitEnds[e.Ticket]; !repeated {
		c.waitEnds[e.Ticket] = c.w.now + e.Wait
	}
	c.setLine(at, string(e.Key), append(slices.Clone(c.line(at, string(e.Key))), e.Ticket))
}

func (c *checker) leftLine(at replica.Position, e *locks.Event) {
	if was := c.line(at, string(e.Key)); slices.Contains(was, e.Ticket) {
		c.setLine(at, string(e.Key), slices.DeleteFunc(slices.Clone(was), func(t locks.Ticket) bool { return t == e.Ticket }))
	}
}

// promotionGrace is how long after a promotion, and at most past its deadline, a lease is protected.
const promotionGrace = 2 * time.Second

// calm: what a promoted node has inherited does not expire at once, so that
// clients have the time to find the node.
func (c *checker) calm(p *process, at replica.Position, e *locks.Event) {
	if at.Epoch != p.promoted || c.w.now-p.reignAt >= promotionGrace {
		return
	}
	g := c.tokens[e.Token]
	held := e.Kind == locks.EventEnd && e.Reason == locks.ByExpiry && g != nil && g.at.Epoch != at.Epoch &&
		c.protected(c.leaseEnd(p, g))
	overdue := e.Reason == locks.ByTimeout && !c.protected(c.waitEnds[e.Ticket])
	waited := e.Kind == locks.EventDequeue && e.Reason != locks.BySupersede && !overdue &&
		slices.Contains(c.line(replica.Position{Epoch: at.Epoch, Seq: 1}, string(e.Key)), e.Ticket)
	if held || waited {
		c.fail("n%d ends what token %d or ticket %q has of %s, %v after its promotion", p.rank, e.Token, nameOf(e.Ticket), e.Key, c.w.now-p.reignAt)
	}
}

// protected reports whether the grace still covers a deadline. Replication rounds durations down.
func (c *checker) protected(deadline time.Duration) bool {
	return c.w.now < deadline+promotionGrace-time.Millisecond
}

// leaseEnd returns the latest deadline of a grant that a node's state descends from.
func (c *checker) leaseEnd(p *process, g *grant) time.Duration {
	for _, l := range slices.Backward(g.leases) {
		if c.covers(p, l.at) {
			return l.until
		}
	}
	return g.leases[0].until
}

// told notes a place that a client knows of.
func (c *checker) told(t locks.Ticket) {
	if at := c.queued[t]; c.noLoss && (len(c.places) == 0 || c.places[len(c.places)-1] != place{t, at}) {
		c.places = append(c.places, place{t, at})
	}
}

// inherit compares the queues with which a reign begins to those that it
// descends from.
func (c *checker) inherit(p *process, epoch replica.Epoch) {
	from := p.m.Position()
	for i := range kinds {
		key := keyName(i)
		var now []locks.Ticket
		for _, w := range p.t.View(p.time(), []byte(key), 0, 1000).Waiters {
			if !w.Ticket.IsZero() {
				now = append(now, w.Ticket)
			}
		}
		if was := c.line(from, key); p.m.Whole() && !slices.Equal(now, was) {
			c.fail("n%d begins reign %d with %v in line for %s, where %v stood at %s", p.rank, epoch, names(now), key, names(was), from)
		}
		c.setLine(replica.Position{Epoch: epoch, Seq: 1}, key, now)
	}
}

func names(tickets []locks.Ticket) (all []string) {
	for _, t := range tickets {
		all = append(all, nameOf(t))
	}
	return all
}
