package locks

import (
	"bytes"
	"slices"
)

// splitKey is the progress of a snapshot through a key that has too many claims for one chunk.
//
// After the key's EventReset, the receiver learns of every new claim from the event stream. So the
// chunks need only the claims that existed then, each as it is when its turn comes, and they end
// however fast the key changes. The receiver's holders are always a subset of the sender's, so there
// is room for each. The waiters go from last to first, and each is put at the head of the receiver's
// queue, ahead of those that have joined meanwhile.
type splitKey struct {
	id      uint32 // identifies it in a cursor
	entryID uint32 // when it began; the snapshot continues after that entry
	key     []byte
	tokens  []Token // of the holders to send; the heap has no order that outlasts a change
	waiter  uint32  // the next waiter to send; 0 = none
}

func (s *splitKey) isDone() bool { return len(s.tokens) == 0 && s.waiter == 0 }

// A cursor inside a key has splitKey.id above the entry ID, and below the bits of other cursors.
const (
	splitIDShift = 32
	maxSplitID   = 1<<30 - 1
)

// maxSplitKeys exceeds the snapshots that a node takes at one time: one per peer, and the journal's.
// The table is not told when one is abandoned, so it forgets the least recently used. A snapshot
// whose splitKey is gone starts that key again.
const maxSplitKeys = 16

func (t *Table) beginSplitKey(eid uint32, fx *Effects) *splitKey {
	k := t.entries.at(eid)
	t.lastSplitID = t.lastSplitID%maxSplitID + 1
	s := &splitKey{id: t.lastSplitID, entryID: eid, key: bytes.Clone(t.keyOf(k)), tokens: make([]Token, 0, k.numHolders)}
	t.eachHolder(k, func(_ uint32, c *claim) bool {
		s.tokens = append(s.tokens, Token(c.refOrToken))
		return true
	})
	if k.queueHead != 0 {
		s.waiter = t.claims.at(k.queueHead).prev
	}
	fx.Events = append(fx.Events, Event{Kind: EventReset, Key: s.key})
	t.snapshotList(k, s.key, fx)
	return s
}

// continueSplitKey appends the events for at most limit claims, and returns how many it has covered.
func (t *Table) continueSplitKey(now Time, s *splitKey, limit int, fx *Effects) (taken int) {
	eid := t.findEntry(s.key, t.hashKey(s.key))
	if eid == 0 {
		s.tokens = nil
	}
	for ; taken < limit && len(s.tokens) > 0; taken++ {
		if id := t.findHolder(eid, s.tokens[0]); id != 0 {
			t.snapshotHolder(now, s.key, id, fx)
		}
		s.tokens = s.tokens[1:]
	}
	for ; taken < limit && s.waiter != 0; taken++ {
		t.snapshotWaiter(now, EventPrepend, s.key, s.waiter, fx)
		s.waiter = t.waiterAhead(s.waiter)
	}
	return taken
}

// waiterAhead returns the waiter ahead of waiter id, or 0 if that is the first.
func (t *Table) waiterAhead(id uint32) uint32 {
	c := t.claims.at(id)
	if t.entries.at(c.entry).queueHead == id {
		return 0
	}
	return c.prev
}

// keepSplitKey stores s until the next chunk, and returns that chunk's cursor.
func (t *Table) keepSplitKey(s *splitKey) uint64 {
	if len(t.splitKeys) == maxSplitKeys {
		t.splitKeys = slices.Delete(t.splitKeys, 0, 1)
	}
	t.splitKeys = append(t.splitKeys, s)
	return uint64(s.id)<<splitIDShift | uint64(s.entryID)
}

// takeSplitKey undoes keepSplitKey. It returns nil if the cursor is at the start of a key, or if its
// splitKey is gone.
func (t *Table) takeSplitKey(cursor uint64) *splitKey {
	for i, s := range t.splitKeys {
		if uint64(s.id) == cursor>>splitIDShift {
			t.splitKeys = slices.Delete(t.splitKeys, i, i+1)
			return s
		}
	}
	return nil
}

// skipInSnapshots moves the snapshots that would send waiter id next on to the waiter ahead of it.
func (t *Table) skipInSnapshots(id uint32) {
	for _, s := range t.splitKeys {
		if s.waiter == id {
			s.waiter = t.waiterAhead(id)
		}
	}
}
