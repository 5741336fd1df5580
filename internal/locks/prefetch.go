package locks

import "slices"

// Prefetch loads what Do will need for a batch into the CPU cache. On a large table
// each step of a lookup is a cache miss. Taking one step for all keys at a time lets
// the misses overlap. It changes nothing and is optional.
func (t *Table) Prefetch(batch []Command) {
	if t.byKey.size < prefetchFrom {
		return
	}
	var buffer [128]uint32
	for part := range slices.Chunk(batch, len(buffer)) {
		ids := buffer[:len(part)]
		for i := range part {
			part[i].hash, part[i].hashed = t.hashKey(part[i].Key), true
			ids[i] = t.byKey.chain(part[i].hash)
		}
		for i, chain := range ids {
			ids[i] = *t.byKey.head(chain)
		}
		t.byKey.prefetch(ids)
		for i := range part {
			ids[i] = t.byKey.first(part[i].hash)
		}
		for _, id := range ids {
			t.prefetched += t.entries.at(id).root // stored so that the read is not optimised away
		}
	}
}

// PrefetchRows does for Scan what Prefetch does for Do: it looks at who holds the
// next keys, and who waits longest, for a walk that will ask for the Row of most.
// Anywhere in memory, a million of them took a second otherwise.
func (t *Table) PrefetchRows(cursor uint32, limit int) {
	chunk := int(cursor >> chunkBits)
	if chunk >= len(t.entries.recs) || t.entries.recs[chunk] == nil {
		return
	}
	from := int(cursor & chunkMask)
	var sum uint32
	for i := range t.entries.recs[chunk][from:min(from+limit, chunkSize)] {
		k := &t.entries.recs[chunk][from+i]
		if k.root != 0 {
			c := t.claims.at(k.root)
			sum += uint32(c.since) + uint32(c.flags) // a claim lies in two lines of the cache
		}
		if k.qhead != 0 {
			sum += uint32(t.claims.at(k.qhead).since)
		}
	}
	t.prefetched = sum
}

// prefetchFrom is the number of chains from which on Prefetch pays.
const prefetchFrom = 1 << 15
