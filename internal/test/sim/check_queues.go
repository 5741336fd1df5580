package sim

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// This file checks invariant 4 for waiters with a ticket. However a node obtained its state
// (switchover, replication, catch-up or journal), a new epoch must start with the same waiters, in
// the same order, as at the position that it continues from.

// epochKey identifies a key within one epoch.
type epochKey struct {
	epoch replica.Epoch
	key   string
}

// queueVersion is a key's queue from one event onward.
type queueVersion struct {
	fromSeq replica.Seq
	tickets []locks.Ticket
}

// ackedWaiter is a waiter whose client has received Queued.
type ackedWaiter struct {
	ticket   locks.Ticket
	position replica.Position // position of the enqueue event
}

// queueAt returns a key's queue at a position, according to the active node's events.
func (c *checker) queueAt(at replica.Position, key string) []locks.Ticket {
	all := c.queueHistory[epochKey{at.Epoch, key}]
	for _, a := range slices.Backward(all) {
		if a.fromSeq <= at.Seq {
			return a.tickets
		}
	}
	return nil
}

func (c *checker) setQueue(at replica.Position, key string, tickets []locks.Ticket) {
	k := epochKey{at.Epoch, key}
	c.queueHistory[k] = append(c.queueHistory[k], queueVersion{at.Seq, tickets})
}

func (c *checker) recordEnqueue(at replica.Position, e *locks.Event) {
	c.enqueuedAt[e.Ticket] = append(c.enqueuedAt[e.Ticket], at)
	if _, repeated := c.waitDeadlines[e.Ticket]; !repeated {
		c.waitDeadlines[e.Ticket] = c.world.now + e.Wait
	}
	c.setQueue(at, string(e.Key), append(slices.Clone(c.queueAt(at, string(e.Key))), e.Ticket))
}

func (c *checker) recordDequeue(at replica.Position, e *locks.Event) {
	if was := c.queueAt(at, string(e.Key)); slices.Contains(was, e.Ticket) {
		c.setQueue(at, string(e.Key), slices.DeleteFunc(slices.Clone(was), func(t locks.Ticket) bool { return t == e.Ticket }))
	}
}

// promotionGrace is how long after a promotion, and at most how long past its deadline, an
// inherited lease is protected from expiry.
const promotionGrace = 2 * time.Second

// checkPromotionGrace checks that a newly promoted node does not end inherited grants or waits
// early, so that clients have time to find it. A wait whose client has found it needs no grace.
func (c *checker) checkPromotionGrace(p *process, at replica.Position, e *locks.Event) {
	if at.Epoch != p.promotedEpoch || c.world.now-p.epochStartedAt >= promotionGrace {
		return
	}
	g := c.grants[e.Token]
	held := e.Kind == locks.EventEnd && e.Reason == locks.ByExpiry && g != nil && g.position.Epoch != at.Epoch &&
		c.isWithinGrace(c.appliedLease(at, g).deadline)
	overdue := e.Reason == locks.ByTimeout && (c.hasReattached(p, e.Ticket) || !c.isWithinGrace(c.waitDeadlines[e.Ticket]))
	waited := e.Kind == locks.EventDequeue && e.Reason != locks.BySupersede && !overdue &&
		slices.Contains(c.queueAt(replica.Position{Epoch: at.Epoch, Seq: 1}, string(e.Key)), e.Ticket)
	if held || waited {
		c.fail("n%d ends an inherited grant or wait (token %d, ticket %q) of %s only %v after its promotion, within the grace period of %v",
			p.rank, e.Token, ticketName(e.Ticket), e.Key, c.world.now-p.epochStartedAt, promotionGrace)
	}
}

// attachment identifies a ticket at one run of a node.
type attachment struct {
	ticket locks.Ticket
	rank   int
	bootID uint64
}

// recordAcquire records that p has received cmd, if that is an acquire.
func (c *checker) recordAcquire(p *process, cmd locks.Command) {
	if cmd.Op == locks.OpAcquire {
		c.latestAcquires[attachment{cmd.Ticket, p.rank, p.bootID}] = cmd.Ref
	}
}

// hasReattached reports whether p has received an acquire with that ticket, and has not redirected the latest.
func (c *checker) hasReattached(p *process, t locks.Ticket) bool {
	_, ok := c.latestAcquires[attachment{t, p.rank, p.bootID}]
	return ok
}

// checkTimeout checks that no wait times out early. It allows for replication rounding durations down.
func (c *checker) checkTimeout(p *process, e *locks.Event) {
	if left := c.waitDeadlines[e.Ticket] - c.world.now; e.Reason == locks.ByTimeout && left > time.Millisecond {
		c.fail("n%d ends the wait of %s for %s %v early", p.rank, ticketName(e.Ticket), e.Key, left)
	}
}

// isWithinGrace reports whether the grace period still covers a deadline. It allows for replication
// rounding durations down.
func (c *checker) isWithinGrace(deadline time.Duration) bool {
	return c.world.now < deadline+promotionGrace-time.Millisecond
}

// recordAckedWaiter records that p answered a client Queued.
func (c *checker) recordAckedWaiter(p *process, t locks.Ticket) {
	if !c.noLoss {
		return
	}
	if w := (ackedWaiter{t, c.lastEnqueue(p, t)}); len(c.ackedWaiters) == 0 || c.ackedWaiters[len(c.ackedWaiters)-1] != w {
		c.ackedWaiters = append(c.ackedWaiters, w)
	}
}

// lastEnqueue returns the last enqueue of a ticket that p's state includes. A later one may have
// been lost, unanswered, with another node. If p includes none, it returns the last on any node.
func (c *checker) lastEnqueue(p *process, t locks.Ticket) replica.Position {
	all := c.enqueuedAt[t]
	for _, at := range slices.Backward(all) {
		if c.hasEvent(p, at) {
			return at
		}
	}
	if len(all) == 0 {
		return replica.Position{}
	}
	return all[len(all)-1]
}

// checkInheritedQueues compares the queues at the start of an epoch with those at the position that
// it continues from.
func (c *checker) checkInheritedQueues(p *process, epoch replica.Epoch) {
	from := p.machine.Position()
	for i := range keyUsages {
		key := keyName(i)
		var now []locks.Ticket
		for _, w := range p.table.View(p.now(), []byte(key), 0, 1000).Waiters {
			if !w.Ticket.IsZero() {
				now = append(now, w.Ticket)
			}
		}
		if was := c.queueAt(from, key); p.machine.StateComplete() && !slices.Equal(now, was) {
			c.fail("n%d starts epoch %d with the queue %v for %s, but the queue was %v at log position %s, from which it continues", p.rank, epoch, ticketNames(now), key, ticketNames(was), from)
		}
		c.setQueue(replica.Position{Epoch: epoch, Seq: 1}, key, now)
	}
}

func ticketNames(tickets []locks.Ticket) (all []string) {
	for _, t := range tickets {
		all = append(all, ticketName(t))
	}
	return all
}
