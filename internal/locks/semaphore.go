package locks

import (
	"cmp"
	"math/bits"
	"slices"
)

// Every claim has a limit: the slot count that it asked for. A key's capacity is the lowest limit
// among its holders. Limits above 1 and slot numbers are kept outside the claim and key records, so
// that other locks need no memory for them.

// Slot is a semaphore grant's slot number plus one. The zero value means that it has none.
type Slot uint16

// Number returns the slot number, counted from 0, and whether there is one.
func (s Slot) Number() (n int, ok bool) { return max(int(s)-1, 0), s != 0 }

// permit is the semaphore state of a claim.
type permit struct {
	limit uint16
	slot  Slot // holders only
}

// permitOf returns the limit and slot of claim id.
func (t *Table) permitOf(id uint32) permit {
	if p, ok := t.permits[id]; ok {
		return p
	}
	return permit{limit: 1}
}

// holderPermit is permitOf for a holder of k. It needs no lookup unless k is a semaphore.
func (t *Table) holderPermit(k *keyEntry, id uint32) permit {
	if k.slots == 1 {
		return permit{limit: 1}
	}
	return t.permits[id]
}

// allowsManyHolders reports whether holder c may share its key with others. Only such holders are
// indexed by token and ticket.
func (p permit) allowsManyHolders(c *claim) bool { return p.limit > 1 || c.flags&Shared != 0 }

// semaphore summarizes the permits of one key's holders.
type semaphore struct {
	taken  slotSet
	limits []limitCount // sorted by limit
}

type limitCount struct{ limit, holders uint16 }

func (s *semaphore) findLimit(limit uint16) (i int, found bool) {
	return slices.BinarySearchFunc(s.limits, limit, func(l limitCount, limit uint16) int { return cmp.Compare(l.limit, limit) })
}

// addPermit records the permit of a new holder whose limit is above 1, and updates its key's capacity.
func (t *Table) addPermit(at location, p permit) {
	t.permits[at.claimID] = p
	s, found := t.semaphores[at.entryID]
	if !found {
		s, t.spareSemaphore = t.spareSemaphore, semaphore{}
	}
	s.taken.add(p.slot)
	i, found := s.findLimit(p.limit)
	if !found {
		s.limits = slices.Insert(s.limits, i, limitCount{limit: p.limit})
	}
	s.limits[i].holders++
	t.semaphores[at.entryID], t.entries.at(at.entryID).slots = s, s.limits[0].limit
}

// removePermit undoes addPermit. A key without holders keeps its last capacity.
func (t *Table) removePermit(at location, p permit) {
	delete(t.permits, at.claimID)
	s := t.semaphores[at.entryID]
	s.taken.remove(p.slot)
	i, _ := s.findLimit(p.limit)
	if s.limits[i].holders--; s.limits[i].holders == 0 {
		s.limits = slices.Delete(s.limits, i, i+1)
	}
	if len(s.limits) == 0 {
		delete(t.semaphores, at.entryID)
		t.spareSemaphore = semaphore{s.taken[:0], s.limits}
		return
	}
	t.semaphores[at.entryID], t.entries.at(at.entryID).slots = s, s.limits[0].limit
}

// nextSlot returns the slot for a new grant with that limit on key eid (0 = a new key). It is below
// the limit, because the key has fewer holders than that.
func (t *Table) nextSlot(eid uint32, limit uint16) Slot {
	if limit == 1 || t.version < VersionHolders {
		return 0
	}
	return t.semaphores[eid].taken.lowestFree()
}

// slotSet is a bitmap of slots. It never contains the zero Slot.
type slotSet []uint64

func (set slotSet) has(s Slot) bool {
	n, ok := s.Number()
	return ok && n/64 < len(set) && set[n/64]&(1<<(n%64)) != 0
}

func (set *slotSet) add(s Slot) {
	if n, ok := s.Number(); ok {
		for len(*set) <= n/64 {
			*set = append(*set, 0)
		}
		(*set)[n/64] |= 1 << (n % 64)
	}
}

func (set slotSet) remove(s Slot) {
	if n, ok := s.Number(); ok {
		set[n/64] &^= 1 << (n % 64)
	}
}

func (set slotSet) lowestFree() Slot {
	for i, word := range set {
		if free := ^word; free != 0 {
			return Slot(i*64 + bits.TrailingZeros64(free) + 1)
		}
	}
	return Slot(len(set)*64 + 1)
}
