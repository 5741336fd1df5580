package locks

import "encoding/binary"

// Sum returns a checksum of the replicated state. It is equal on all nodes that have applied the
// same events, or a snapshot of them. It is maintained incrementally as a sum over the current
// claims, so their order and history do not matter.
//
// It covers the grants and the waiters with tickets, their keys, modes, weights and slots, the pools'
// lists, the cluster version, and the range of tombstone indexes. It omits deadlines, which each node measures on its
// own clock. It also omits queue order, origins and the tombstones' tokens: these are set once by an event, and missing or
// repeating that event changes the checksum anyway. Only a key's length and first bytes are hashed,
// because the token or ticket already identifies the claim.
func (t *Table) Sum() uint64 {
	return t.checksum + uint64(t.version)*hashConstA + mixHash(t.tombstones.first^hashConstA, t.tombstones.next^hashConstB)
}

// keyAndModeBits packs the key's prefix and length and the claim's limit, weight and mode for the
// checksum. A weight of 1 adds nothing, as in the checksums of stored data.
func (e *keyEntry) keyAndModeBits(c *claim, p permit) uint64 {
	return binary.LittleEndian.Uint64(e.inlineKey[:]) ^ uint64(e.keyLen)<<44 ^ uint64(p.limit)<<24 ^ uint64(p.extra)<<16 ^ uint64(c.flags&Shared)<<56
}

// holderChecksum returns a holder's contribution to Sum.
func (e *keyEntry) holderChecksum(c *claim, p permit) uint64 {
	numbers := uint64(p.slot)
	if p.more != "" {
		numbers |= uint64(hashBytes(0, []byte(p.more))) << 32
	}
	return mixHash(c.refOrToken^hashConstA, e.keyAndModeBits(c, p)^numbers^hashConstB)
}

// waiterChecksum returns a waiter's contribution to Sum, which is 0 without a ticket.
func (e *keyEntry) waiterChecksum(c *claim, p permit) uint64 {
	if c.ticket.IsZero() {
		return 0
	}
	h := mixHash(binary.LittleEndian.Uint64(c.ticket[:])^hashConstB, binary.LittleEndian.Uint64(c.ticket[8:])^hashConstA)
	return mixHash(h^hashConstB, e.keyAndModeBits(c, p)^hashConstA)
}
