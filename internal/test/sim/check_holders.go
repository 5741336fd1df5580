package sim

import (
	"fmt"
	"hash/crc32"
	"slices"

	"holdfast/internal/locks"
)

// This file checks invariant 8, in both modes.

// shapeAcquire sets the limit, the weight and the value of an acquire. They follow from the ticket, so that a
// check can tell what any claim must have.
func (k keyUsage) shapeAcquire(cmd *locks.Command) {
	round := cmd.Ticket[15]
	cmd.Slots = k.slots
	if k.resize {
		cmd.Resize, cmd.Slots = true, 1+uint16(round)%k.slots
	}
	if k.weights {
		cmd.Weight = 1 + uint16(crc32.ChecksumIEEE(cmd.Ticket[:]))%min(cmd.Slots, 3)
	}
	if k.values && round%2 == 0 {
		cmd.Value = fmt.Appendf(nil, "%x", cmd.Ticket)
	}
}

// permit is what a holder of a semaphore may rely on.
type permit struct {
	token         locks.Token
	limit, weight uint16 // as requested
	numbers       []int
}

func newPermit(token locks.Token, asked *locks.Command, lowest locks.Slot, more locks.MoreSlots) permit {
	return permit{token, max(asked.Slots, 1), max(asked.Weight, 1), lowest.Numbers(more)}
}

// checkPermits checks the simultaneous holders of a semaphore.
func (c *checker) checkPermits(key string, holders []permit) {
	used, holderOf := 0, map[int]locks.Token{}
	for _, h := range holders {
		used += int(h.weight)
	}
	for _, h := range holders {
		if used > int(h.limit) || len(h.numbers) > 0 && slices.Max(h.numbers) >= int(h.limit) {
			c.fail("semaphore %s exceeds a holder's limit: %d slots are held, and token %d has limit %d and slots %v", key, used, h.token, h.limit, h.numbers)
		}
		if max(len(h.numbers), 1) != int(h.weight) {
			c.fail("token %d of %s has weight %d, but slots %v", h.token, key, h.weight, h.numbers)
		}
		for _, n := range h.numbers {
			if other, taken := holderOf[n]; taken {
				c.fail("tokens %d and %d both have slot %d of %s", other, h.token, n, key)
			}
			holderOf[n] = h.token
		}
	}
}

// issuedSlots are the slots that one node granted with a token. A token has several issuers only in Raft
// mode, while two nodes have the same rank in their own lists. The oracle checks that at most one of
// those grants reaches a client.
type issuedSlots struct {
	issuer  *process
	numbers []int
}

// recordSlots records the slots of a new grant, and checks those of a grant that a merge brings in.
func (c *checker) recordSlots(p *process, e *locks.Event) {
	issued := c.slots[e.Token]
	hasOwnRank := int(e.Token&7) == int(p.rankOf(p))
	issuedBefore := slices.ContainsFunc(issued, func(s issuedSlots) bool { return s.issuer == p })
	if len(issued) == 0 || (hasOwnRank && !issuedBefore) {
		c.slots[e.Token] = append(issued, issuedSlots{p, e.Slot.Numbers(e.MoreSlots)})
	}
	c.checkSlots(p, e.Token, e.Slot.Numbers(e.MoreSlots))
}

func (c *checker) checkSlots(p *process, token locks.Token, numbers []int) {
	issued := c.slots[token]
	if len(issued) > 0 && !slices.ContainsFunc(issued, func(s issuedSlots) bool { return slices.Equal(numbers, s.numbers) }) {
		c.fail("n%d has slots %v for token %d, which was granted slots %v", p.rank, numbers, token, issued[0].numbers)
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
			c.checkSlots(p, h.Token, h.Slot.Numbers(h.MoreSlots))
			permits = append(permits, newPermit(h.Token, &asked, h.Slot, h.MoreSlots))
		}
		c.checkPermits(keyName(i), permits)
	}
}
