package locks

// NextNoticeBatch returns when the next holders of a large pool are told of its waiters, or Never.
func (t *Table) NextNoticeBatch() Time { return t.contention.earliest() }
