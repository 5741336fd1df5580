package locks

import (
	"iter"
	"math/bits"
	"slices"
)

// Slot is a semaphore grant's lowest slot number plus one. The zero value means that it has none.
type Slot uint16

// Number returns the slot number, counted from 0, and whether there is one.
func (s Slot) Number() (n int, ok bool) { return max(int(s)-1, 0), s != 0 }

// Numbers returns all slot numbers of a grant in ascending order, or nil if it has none.
func (s Slot) Numbers(more MoreSlots) []int { return slices.Collect(s.All(more)) }

// All yields what Numbers returns, without allocating.
func (s Slot) All(more MoreSlots) iter.Seq[int] {
	return func(yield func(int) bool) {
		n, ok := s.Number()
		for ok && yield(n) && len(more) >= 2 {
			n, more = int(more[0])<<8|int(more[1]), more[2:]
		}
	}
}

// MoreSlots holds a grant's slot numbers after the lowest, as big-endian uint16s in ascending order.
// It is a string so that events, replies and views can share it.
type MoreSlots string

// Weight returns the weight of the grant.
func (more MoreSlots) Weight() int { return 1 + len(more)/2 }

// slotSet is a bitmap of slot numbers.
type slotSet []uint64

// hasAny reports whether the set has one of p's numbers.
func (set slotSet) hasAny(p permit) bool {
	for n := range p.slot.All(p.more) {
		if n/64 < len(set) && set[n/64]&(1<<(n%64)) != 0 {
			return true
		}
	}
	return false
}

func (set *slotSet) add(p permit) {
	for n := range p.slot.All(p.more) {
		for len(*set) <= n/64 {
			*set = append(*set, 0)
		}
		(*set)[n/64] |= 1 << (n % 64)
	}
}

func (set slotSet) remove(p permit) {
	for n := range p.slot.All(p.more) {
		set[n/64] &^= 1 << (n % 64)
	}
}

// nextFree returns the lowest number that is not in the set and not below from.
func (set slotSet) nextFree(from int) int {
	for ; from/64 < len(set); from = (from | 63) + 1 {
		if free := ^set[from/64] >> (from % 64); free != 0 {
			return from + bits.TrailingZeros64(free)
		}
	}
	return from
}

// lowestFree returns the lowest number that is not in the set, and the next extra such numbers.
func (set slotSet) lowestFree(extra uint16) (Slot, MoreSlots) {
	lowest := set.nextFree(0)
	var more []byte
	for n := lowest; len(more) < 2*int(extra); more = append(more, byte(n>>8), byte(n)) {
		n = set.nextFree(n + 1)
	}
	return Slot(lowest + 1), MoreSlots(more)
}
