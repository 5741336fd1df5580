package locks

import "bytes"

// longKeys stores the keys that do not fit in their keyEntry, in one slab per size class.
type longKeys struct {
	slab32   slab[[32]byte]
	slab64   slab[[64]byte]
	slab128  slab[[128]byte]
	slab256  slab[[256]byte]
	slab512  slab[[512]byte]
	slab1024 slab[[1024]byte]
}

func newLongKeys() longKeys {
	return longKeys{
		newSlab[[32]byte](), newSlab[[64]byte](), newSlab[[128]byte](),
		newSlab[[256]byte](), newSlab[[512]byte](), newSlab[[1024]byte](),
	}
}

// of returns the storage of e's key, which must be long.
func (k *longKeys) of(e *keyEntry) []byte {
	id, n := e.longKeyID(), int(e.keyLen)
	switch {
	case n <= 32:
		return k.slab32.at(id)[:n]
	case n <= 64:
		return k.slab64.at(id)[:n]
	case n <= 128:
		return k.slab128.at(id)[:n]
	case n <= 256:
		return k.slab256.at(id)[:n]
	case n <= 512:
		return k.slab512.at(id)[:n]
	}
	return k.slab1024.at(id)[:n]
}

func (k *longKeys) alloc(n int) uint32 {
	switch {
	case n <= 32:
		return k.slab32.alloc()
	case n <= 64:
		return k.slab64.alloc()
	case n <= 128:
		return k.slab128.alloc()
	case n <= 256:
		return k.slab256.alloc()
	case n <= 512:
		return k.slab512.alloc()
	}
	return k.slab1024.alloc()
}

func (k *longKeys) release(id uint32, n int) {
	switch {
	case n <= 32:
		k.slab32.release(id)
	case n <= 64:
		k.slab64.release(id)
	case n <= 128:
		k.slab128.release(id)
	case n <= 256:
		k.slab256.release(id)
	case n <= 512:
		k.slab512.release(id)
	default:
		k.slab1024.release(id)
	}
}

// keyOf returns the entry's key without copying it. The bytes are valid until the table changes.
func (t *Table) keyOf(e *keyEntry) []byte {
	if e.keyLen <= maxInlineKey {
		return e.inlineKey[:e.keyLen]
	}
	return t.longKeys.of(e)
}

// findEntry returns the ID of the key's entry, or 0 if it has none.
func (t *Table) findEntry(key []byte, hash uint32) uint32 {
	for id := t.byKey.first(hash); id != 0; id = t.byKey.next(id) {
		if bytes.Equal(t.keyOf(t.entries.at(id)), key) {
			return id
		}
	}
	return 0
}

func (t *Table) newEntry(key []byte, hash uint32, slots uint16) uint32 {
	id := t.entries.alloc()
	e := t.entries.at(id)
	e.keyLen = uint16(len(key))
	e.slots = slots
	e.epoch = t.epoch.number
	copy(e.inlineKey[:], key)
	if len(key) > maxInlineKey {
		e.setLongKeyID(t.longKeys.alloc(len(key)))
		copy(t.longKeys.of(e), key)
	}
	t.byKey.insert(id, hash)
	t.keyBytes += int64(len(key))
	return id
}

// dropIfEmpty deletes a key's entry if it has no holders, waiters or resources.
func (t *Table) dropIfEmpty(id uint32) {
	e := t.entries.at(id)
	if e.rootHolder != 0 || e.queueHead != 0 {
		return
	}
	if e.isPool() {
		if len(t.pools[e].resources) > 0 {
			return
		}
		delete(t.pools, e)
	}
	t.byKey.remove(id)
	t.handoffs.remove(id)
	t.keyBytes -= int64(e.keyLen)
	if e.keyLen > maxInlineKey {
		t.longKeys.release(e.longKeyID(), int(e.keyLen))
	}
	e.keyLen = 0 // marks the record as free for scans
	t.entries.release(id)
}
