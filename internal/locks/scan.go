package locks

// KeySummary is one key in a Scan. The exported fields are cheap to read. The rest is loaded on
// demand by Row, because a scan of a million keys usually discards most of them.
type KeySummary struct {
	Key     []byte // valid only during the Scan callback
	Waiters uint32
	Holders uint32

	row       Row
	rowLoaded bool // row is filled in, except for its Key
	entry     *keyEntry
	table     *Table
}

// Summary returns the row as a KeySummary.
func (r *Row) Summary() *KeySummary {
	return &KeySummary{Key: []byte(r.Key), Waiters: r.Waiters, Holders: r.Holders, row: *r, rowLoaded: true}
}

// Row returns the key's details without Row.Key, which would need an allocation. Scan reuses the
// result; use CopyRow to keep it.
func (ks *KeySummary) Row() *Row {
	if !ks.rowLoaded {
		ks.rowLoaded = true
		ks.table.fillRow(ks.entry, &ks.row)
	}
	return &ks.row
}

// HeldSince returns Row().HeldSince, without loading the whole row if it can. The key must have a
// holder.
func (ks *KeySummary) HeldSince() Time {
	if ks.rowLoaded || ks.entry.numHolders != 1 {
		return ks.Row().HeldSince
	}
	return ks.table.claims.at(ks.entry.rootHolder).since
}

// OldestWait returns Row().OldestWait without loading the whole row. The key must have a waiter.
func (ks *KeySummary) OldestWait() Time {
	if ks.rowLoaded {
		return ks.row.OldestWait
	}
	return ks.table.claims.at(ks.entry.queueHead).since
}

// CopyRow returns a copy of the row, including its Key, that stays valid after the callback.
func (ks *KeySummary) CopyRow() Row {
	r := *ks.Row()
	r.Key = string(ks.Key)
	return r
}

// ScanChunkSize is the most by which one call of Scan advances the cursor.
const ScanChunkSize = chunkSize

// Scan calls fn for at most limit keys from cursor on, and returns the next cursor, or 0 at the
// end. Start with 0. A key that exists throughout the scan is seen exactly once. No call crosses a
// multiple of ScanChunkSize, so the chunks may be scanned in any order. The KeySummary is valid
// only during the callback.
func (t *Table) Scan(cursor uint32, limit int, fn func(g *KeySummary)) uint32 {
	chunk := cursor >> chunkBits
	if int(chunk) >= len(t.entries.records) {
		return 0
	}
	g := KeySummary{table: t}
	if recs := t.entries.records[chunk]; recs != nil {
		for i, n := max(cursor, 1)&chunkMask, 0; i < chunkSize; i++ {
			k := &recs[i]
			if k.keyLen == 0 {
				continue
			}
			g.load(k)
			fn(&g)
			n++
			if n == limit {
				return chunk<<chunkBits + i + 1
			}
		}
	}
	if int(chunk+1) == len(t.entries.records) {
		return 0
	}
	return (chunk + 1) << chunkBits
}

// Summarize calls fn as Scan does, for one key if it exists.
func (t *Table) Summarize(key []byte, fn func(g *KeySummary)) {
	if eid := t.findEntry(key, t.hashKey(key)); eid != 0 {
		g := KeySummary{table: t}
		g.load(t.entries.at(eid))
		fn(&g)
	}
}

func (ks *KeySummary) load(k *keyEntry) {
	ks.Key = ks.table.keyOf(k)
	ks.Waiters = k.numWaiters
	ks.Holders = uint32(k.numHolders)
	ks.entry = k
	ks.rowLoaded = false
}

func (t *Table) fillRow(k *keyEntry, r *Row) {
	*r = Row{Waiters: k.numWaiters, Holders: uint32(k.numHolders), Slots: t.capacity(k), Mode: t.modeOf(k)}
	for _, resource := range t.resourcesOf(k) {
		if resource.state() == ResourceDisabled {
			r.Disabled++
		}
	}
	if id := t.representativeHolder(k); id != 0 {
		c := t.claims.at(id)
		r.Used = uint16(t.slotsUsed(c.entry))
		r.Owner = t.origins.at(c.origin).Owner
		r.Token = Token(c.refOrToken)
		r.HeldSince = c.since
		r.LeaseEnds = c.deadline
	}
	if k.queueHead != 0 {
		r.OldestWait = t.claims.at(k.queueHead).since
	}
}

// representativeHolder returns the holder that a Row shows: the one with the lowest token among the
// first 256 visited.
func (t *Table) representativeHolder(k *keyEntry) uint32 {
	if k.numHolders <= 1 {
		return k.rootHolder
	}
	var first uint32
	seen := 0
	t.eachHolder(k, func(id uint32, c *claim) bool {
		if first == 0 || c.refOrToken < t.claims.at(first).refOrToken {
			first = id
		}
		seen++
		return seen < 256
	})
	return first
}
