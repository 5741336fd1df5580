package locks

// NextNoticeBatch returns when the next holders of a large pool are told of its waiters, or Never.
func (t *Table) NextNoticeBatch() Time { return t.contention.earliest() }

// TurnOf returns a number that orders a pool's available resources by how long they have been so.
func (t *Table) TurnOf(key []byte, name string) uint64 {
	return t.pools[t.entries.at(t.findEntry(key, t.hashKey(key)))].find(name).turn
}
