package locks

import (
	"container/list"
	"time"
)

// A holder that has acquired with Contended is a listener: it is told when others wait, and may yield.
// Telling all listeners of a large pool at once would take long, and would end far more jobs than a
// waiter needs. So a round of notices begins with the oldest maxNotified. While the key has waiters, it
// goes on with one more for each holder that leaves and, because a listener need not yield, with another
// maxNotified after each noticeInterval.

const (
	maxNotified    = 16
	noticeInterval = 5 * time.Second
)

// contention tracks the listeners of shared locks and semaphores.
type contention struct {
	byEntry map[uint32]*listeners
	byClaim map[uint32]*list.Element
	rounds  []*listeners // those with a batch to come, ordered by its time
}

// listeners are those of one key.
type listeners struct {
	entry     uint32
	claims    list.List     // of claim IDs, oldest first
	next      *list.Element // the first that the round has not reached; nil = no round is in progress
	nextBatch Time          // 0 unless it is in contention.rounds
}

func newContention() contention {
	return contention{byEntry: map[uint32]*listeners{}, byClaim: map[uint32]*list.Element{}}
}

func (n *contention) add(at location) {
	l := n.byEntry[at.entryID]
	if l == nil {
		l = &listeners{entry: at.entryID}
		n.byEntry[at.entryID] = l
	}
	n.byClaim[at.claimID] = l.claims.PushBack(at.claimID)
}

func (n *contention) remove(at location) {
	l, e := n.byEntry[at.entryID], n.byClaim[at.claimID]
	if l.next == e {
		l.next = e.Next()
	}
	l.claims.Remove(e)
	delete(n.byClaim, at.claimID)
	if l.claims.Len() == 0 {
		delete(n.byEntry, at.entryID)
	}
}

// schedule sets the time of l's next batch, unless it has one or the round is over.
func (n *contention) schedule(now Time, l *listeners) {
	if l.next != nil && l.nextBatch == 0 {
		l.nextBatch = now.Add(noticeInterval)
		n.rounds = append(n.rounds, l)
	}
}

// earliest returns when the next batch of any key is due, or Never.
func (n *contention) earliest() Time {
	if len(n.rounds) == 0 {
		return Never
	}
	return n.rounds[0].nextBatch
}

// endRounds drops all batches that are to come.
func (n *contention) endRounds() {
	for _, l := range n.rounds {
		l.next, l.nextBatch = nil, 0
	}
	n.rounds = nil
}

// notifyHolders tells the first listeners of a new waiter, and begins a round unless earlier waiters
// have one in progress.
func (t *Table) notifyHolders(now Time, eid uint32, fx *Effects) {
	k, l := t.entries.at(eid), t.contention.byEntry[eid]
	if l == nil {
		if k.rootHolder != 0 {
			t.notifyContended(k.rootHolder, fx)
		}
		return
	}
	rest := t.notifyListeners(l.claims.Front(), maxNotified, fx)
	if l.next == nil || k.numWaiters == 1 {
		l.next = rest
	}
	t.contention.schedule(now, l)
}

// notifyNextHolder continues a key's round after a holder has left.
func (t *Table) notifyNextHolder(eid uint32, fx *Effects) {
	if l := t.contention.byEntry[eid]; l != nil {
		t.continueRound(l, 1, fx)
	}
}

// notifyNextBatch sends the earliest batch, which must be due.
func (t *Table) notifyNextBatch(now Time, fx *Effects) {
	n := &t.contention
	l := n.rounds[0]
	n.rounds = n.rounds[1:]
	l.nextBatch = 0
	fx.work += maxNotified
	t.continueRound(l, maxNotified, fx)
	n.schedule(now, l)
}

func (t *Table) continueRound(l *listeners, count int, fx *Effects) {
	if l.next != nil && t.entries.at(l.entry).numWaiters == 0 {
		l.next = nil
	}
	l.next = t.notifyListeners(l.next, count, fx)
}

// notifyListeners notifies up to count listeners from e on, and returns the one after them, if any.
func (t *Table) notifyListeners(e *list.Element, count int, fx *Effects) *list.Element {
	for ; e != nil && count > 0; count-- {
		t.notifyContended(e.Value.(uint32), fx)
		e = e.Next()
	}
	return e
}

// notifyContended pushes the number of waiters to a holder that acquired with Contended, if there
// are any.
func (t *Table) notifyContended(id uint32, fx *Effects) {
	c := t.claims.at(id)
	k := t.entries.at(c.entry)
	if c.flags&Contended == 0 || k.numWaiters == 0 || !t.isConnected(c.session) {
		return
	}
	r := fx.appendReply()
	r.To = c.session
	r.Code = ContendedPush
	r.Token = Token(c.refOrToken)
	r.Waiters = k.numWaiters
	r.Key = fx.copyKey(t.keyOf(k))
}
