package sim

import (
	"fmt"

	"holdfast/internal/locks"
)

// This file checks invariant 8, in both modes.

// shapeAcquire sets the limit and the value of an acquire. They follow from the ticket, so that a
// check can tell what any claim must have.
func (k keyUsage) shapeAcquire(cmd *locks.Command) {
	round := cmd.Ticket[15]
	cmd.Slots = k.slots
	if k.resize {
		cmd.Resize, cmd.Slots = true, 1+uint16(round)%k.slots
	}
	if k.values && round%2 == 0 {
		cmd.Value = fmt.Appendf(nil, "%x", cmd.Ticket)
	}
}

// permit is what a holder of a semaphore may rely on.
type permit struct {
	token locks.Token
	limit uint16
	slot  locks.Slot
}

// checkPermits checks the simultaneous holders of a semaphore.
func (c *checker) checkPermits(key string, holders []permit) {
	for i, h := range holders {
		if len(holders) > int(h.limit) || uint16(h.slot) > h.limit {
			c.fail("semaphore %s exceeds a holder's limit: it has %d holders, and token %d has limit %d and slot %d", key, len(holders), h.token, h.limit, int(h.slot)-1)
		}
		for _, other := range holders[:i] {
			if h.slot != 0 && h.slot == other.slot {
				c.fail("tokens %d and %d both have slot %d of %s", other.token, h.token, h.slot-1, key)
			}
		}
	}
}

// recordSlot records the slot of a new grant, and checks that of a grant that a merge brings in.
func (c *checker) recordSlot(p *process, e *locks.Event) {
	if _, known := c.slots[e.Token]; !known {
		c.slots[e.Token] = e.Slot
	}
	c.checkSlot(p, e.Token, e.Slot)
}

func (c *checker) checkSlot(p *process, token locks.Token, slot locks.Slot) {
	if granted, known := c.slots[token]; known && slot != granted {
		c.fail("n%d has slot %d for token %d, which was granted slot %d", p.rank, int(slot)-1, token, int(granted)-1)
	}
}

// checkHolders checks that the holders in p's table have what they asked for and were granted.
func (c *checker) checkHolders(p *process) {
	sum := p.table.Sum()
	if sum == p.checkedSum {
		return
	}
	p.checkedSum = sum
	for i, k := range p.world.keyUsages {
		if k.slots <= 1 && !k.values {
			continue
		}
		var permits []permit
		for _, h := range p.table.View(p.now(), []byte(keyName(i)), 100, 0).Holders {
			asked := locks.Command{Ticket: h.Ticket}
			k.shapeAcquire(&asked)
			if h.Origin.Value != string(asked.Value) || h.Slots != max(asked.Slots, 1) {
				c.fail("n%d has value %q and limit %d for token %d, but the acquire had value %q and limit %d", p.rank, h.Origin.Value, h.Slots, h.Token, asked.Value, asked.Slots)
			}
			if asked.Resize && asked.Slots > 1 && h.Slot == 0 {
				c.fail("n%d has no slot for token %d", p.rank, h.Token)
			}
			c.checkSlot(p, h.Token, h.Slot)
			permits = append(permits, permit{h.Token, h.Slots, h.Slot})
		}
		c.checkPermits(keyName(i), permits)
	}
}
