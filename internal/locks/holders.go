package locks

// The holders of one key form a pairing heap ordered by expiry time (Fredman, Sedgewick, Sleator
// and Tarjan, "The pairing heap", 1986), so that a request on a semaphore with thousands of holders
// finds the expired ones without visiting the others. An exclusive holder is a heap of one.

// expiresBefore reports whether a precedes b in deadline order. Both must have a deadline.
func expiresBefore(a, b *claim) bool {
	x, y := a.asDeadline(0), b.asDeadline(0)
	return x.before(&y)
}

// meldHeaps merges two holder heaps and returns the new root. Neither root may have siblings.
func (t *Table) meldHeaps(a, b uint32) uint32 {
	if a == 0 {
		return b
	}
	if b == 0 {
		return a
	}
	ca, cb := t.claims.at(a), t.claims.at(b)
	if expiresBefore(cb, ca) {
		a, b = b, a
		ca, cb = cb, ca
	}
	cb.next, cb.prev = ca.arrivalOrChild, a
	if ca.arrivalOrChild != 0 {
		t.claims.at(ca.arrivalOrChild).prev = b
	}
	ca.arrivalOrChild = b
	return a
}

func (t *Table) addHolder(e *keyEntry, id uint32) {
	c := t.claims.at(id)
	c.next = 0
	c.prev = 0
	c.arrivalOrChild = 0
	e.rootHolder = t.meldHeaps(e.rootHolder, id)
	e.numHolders++
}

func (t *Table) removeHolder(e *keyEntry, id uint32) {
	e.numHolders--
	c := t.claims.at(id)
	switch {
	case id != e.rootHolder:
		t.cutSubtree(c, id)
		e.rootHolder = t.meldHeaps(e.rootHolder, t.meldSiblings(c.arrivalOrChild))
	case c.arrivalOrChild != 0:
		e.rootHolder = t.meldSiblings(c.arrivalOrChild)
	default: // the only holder
		e.rootHolder = 0
	}
	c.next = 0
	c.prev = 0
	c.arrivalOrChild = 0
}

// reorderHolder restores the heap order after the expiry time of holder id has changed.
func (t *Table) reorderHolder(e *keyEntry, id uint32) {
	if e.numHolders == 1 {
		return
	}
	t.removeHolder(e, id)
	t.addHolder(e, id)
}

// cutSubtree unlinks a non-root holder and its descendants from the heap.
func (t *Table) cutSubtree(c *claim, id uint32) {
	if p := t.claims.at(c.prev); p.arrivalOrChild == id {
		p.arrivalOrChild = c.next
	} else {
		p.next = c.next
	}
	if c.next != 0 {
		t.claims.at(c.next).prev = c.prev
	}
}

// meldSiblings merges a list of siblings into one heap with the standard two passes: in pairs from
// the left, then all from the right.
func (t *Table) meldSiblings(first uint32) uint32 {
	var pairs uint32 // the results of the first pass, last first, linked by next
	for first != 0 {
		a := first
		ca := t.claims.at(a)
		b := ca.next
		ca.next, ca.prev = 0, 0
		if b == 0 {
			first = 0
		} else {
			cb := t.claims.at(b)
			first = cb.next
			cb.next, cb.prev = 0, 0
			a = t.meldHeaps(a, b)
		}
		t.claims.at(a).next = pairs
		pairs = a
	}
	var root uint32
	for pairs != 0 {
		a := pairs
		ca := t.claims.at(a)
		pairs = ca.next
		ca.next = 0
		root = t.meldHeaps(root, a)
	}
	return root
}

// eachHolder calls fn for the key's holders in heap preorder until fn returns false. It follows the
// links, so it needs no stack. fn must not change the heap.
func (t *Table) eachHolder(e *keyEntry, fn func(id uint32, c *claim) bool) {
	id := e.rootHolder
	for id != 0 {
		c := t.claims.at(id)
		if !fn(id, c) {
			return
		}
		if c.arrivalOrChild != 0 {
			id = c.arrivalOrChild
			continue
		}
		for id != e.rootHolder && c.next == 0 {
			id = t.heapParent(id)
			c = t.claims.at(id)
		}
		if id == e.rootHolder {
			return
		}
		id = c.next
	}
}

// heapParent returns the parent of holder id in the holder heap.
func (t *Table) heapParent(id uint32) uint32 {
	for {
		p := t.claims.at(id).prev
		if t.claims.at(p).arrivalOrChild == id {
			return p
		}
		id = p
	}
}

// findHolder returns the key's holder with that token, or 0.
func (t *Table) findHolder(eid uint32, token Token) uint32 {
	e := t.entries.at(eid)
	if e.rootHolder == 0 {
		return 0
	}
	if e.numHolders == 1 {
		if t.claims.at(e.rootHolder).refOrToken == uint64(token) {
			return e.rootHolder
		}
		return 0
	}
	for id := t.byToken.first(t.hashToken(token)); id != 0; id = t.byToken.next(id) {
		if c := t.claims.at(id); c.refOrToken == uint64(token) && c.entry == eid {
			return id
		}
	}
	return 0
}

// findTicket returns the key's waiter or holder with that ticket, or 0.
func (t *Table) findTicket(eid uint32, ticket Ticket) uint32 {
	if ticket.IsZero() {
		return 0
	}
	if r := t.entries.at(eid).rootHolder; r != 0 && t.claims.at(r).ticket == ticket {
		return r
	}
	for id := t.byTicket.first(t.hashTicket(eid, ticket)); id != 0; id = t.byTicket.next(id) {
		if c := t.claims.at(id); c.entry == eid && c.ticket == ticket {
			return id
		}
	}
	return 0
}
