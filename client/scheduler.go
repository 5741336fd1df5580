package client

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// scheduler is the client's one list of what falls due: leases that end, leases to
// extend, releases owed. One goroutine serves it, however many locks there are.
//
// A map of locks by token stands beside it for the pushes of the server.
type scheduler struct {
	clock clock
	wake  chan struct{} // one slot: an alarm before armed was set

	mu      sync.Mutex // guards what follows and each alarm
	heap    []*alarm   // 4-ary, earliest first; heap[i].pos == i+1
	dead    int        // alarms in heap that were removed and wait for the next sweep
	armed   instant    // when the goroutine will look by itself
	held    map[uint64]*Lock
	older   map[*Lock]struct{}    // handles of a grant in held that a later acquire with its ticket has replaced there
	tied    int                   // how many of held have a connection of their own
	early   map[uint64]Reason     // losses, and
	crowd   map[uint64]int        // waiters, of locks that are not in held yet
	owed    map[*cleanup]struct{} // cleanups that are not settled
	settled chan struct{}         // closed when the next one is settled, if somebody waits for that
}

// alarm is a place in the list, embedded in what it rings.
type alarm struct {
	at   instant
	who  ringer
	pos  int32 // place in the heap plus 1; 0 = not there
	dead bool  // there, but not set
}

// ringer is rung without scheduler.mu once its alarm is due, by the scheduler's
// goroutine only. It returns when to ring again, 0 = not on its account.
type ringer interface {
	ring(now instant) (again instant)
}

// maxEarly bounds the pushes that are remembered for grants whose callers have
// not taken them up yet; at the bound all are forgotten (L and W are advice).
const maxEarly = 1024

func (w *scheduler) init(k clock) {
	w.clock = k
	w.wake = make(chan struct{}, 1)
	w.held = make(map[uint64]*Lock)
	w.older = make(map[*Lock]struct{})
	w.early = make(map[uint64]Reason)
	w.crowd = make(map[uint64]int)
}

// run rings alarms until done is closed.
func (w *scheduler) run(done <-chan struct{}) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		now := w.clock.now()
		for a := w.due(now); a != nil; a = w.due(now) {
			if again := a.who.ring(now); again != 0 {
				w.set(a, again)
			}
			now = w.clock.now()
		}
		timer.Reset(w.arm().sub(w.clock.now()))
		select {
		case <-timer.C:
		case <-w.wake:
		case <-done:
			return
		}
	}
}

// hold registers a lock that was granted within b and sets its first alarm. It returns
// the reason if the server has told meanwhile that it is lost.
func (w *scheduler) hold(l *Lock, b *binding) (lost Reason) {
	w.mu.Lock()
	if len(w.early) > 0 {
		lost = w.early[l.token]
		delete(w.early, l.token)
	}
	if l.named && w.held[l.token] != nil {
		w.older[w.held[l.token]] = struct{}{}
	}
	w.held[l.token] = l
	if l.isTied() {
		w.tied++
		l.bindLocked(b)
	}
	told := false
	if waiters := w.crowd[l.token]; waiters > 0 {
		delete(w.crowd, l.token)
		told = l.hearLocked(waiters)
	}
	wake := w.setLocked(&l.alarm, l.nextAlarm())
	w.mu.Unlock()
	if wake {
		w.rouse()
	}
	if told {
		l.tell()
	}
	return lost
}

// drop is the reverse of hold. It returns the context of l, if there is one.
func (w *scheduler) drop(l *Lock) *scope {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held[l.token] == l {
		delete(w.held, l.token)
	} else {
		delete(w.older, l)
	}
	if l.isTied() {
		w.tied--
		l.bindLocked(nil)
	}
	w.removeLocked(&l.alarm)
	return l.scope
}

// allLocked yields every lock that is held.
func (w *scheduler) allLocked(yield func(*Lock) bool) {
	for _, l := range w.held {
		if !yield(l) {
			return
		}
	}
	maps.Keys(w.older)(yield)
}

// handlesLocked returns the handles of a grant: a repeated ticket gives it several.
func (w *scheduler) handlesLocked(token uint64) (handles []*Lock) {
	for l := range w.older {
		if l.token == token {
			handles = append(handles, l)
		}
	}
	if l := w.held[token]; l != nil {
		handles = append(handles, l)
	}
	return handles
}

// lost finds the handles of a grant that has ended. One that nobody holds yet is
// remembered: its grant came just before, and its caller has not run since.
// An expiry need not be, as the lock's own clock tells it first.
func (w *scheduler) lost(token uint64, reason Reason) []*Lock {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held[token] == nil && reason != LostExpired {
		if len(w.early) >= maxEarly {
			clear(w.early)
		}
		w.early[token] = reason
	}
	return w.handlesLocked(token)
}

// contended notes that so many wait for what token holds. It returns the handles whose
// callbacks are to run. Where nobody holds it yet the grant came just before, as with lost.
func (w *scheduler) contended(token uint64, waiters int) []*Lock {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held[token] == nil {
		if len(w.crowd) >= maxEarly {
			clear(w.crowd)
		}
		w.crowd[token] = waiters
	}
	return slices.DeleteFunc(w.handlesLocked(token), func(l *Lock) bool { return !l.hearLocked(waiters) })
}

// count returns how many locks are held.
func (w *scheduler) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.held)
}

// tiedTo returns the locks that may be tied to n.
func (w *scheduler) tiedTo(n *conn) (locks []*Lock) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tied == 0 {
		return nil
	}
	for l := range w.allLocked {
		if l.isTied() && slices.Contains(l.tie.carriers, n) {
			locks = append(locks, l)
		}
	}
	return locks
}

// freeFirst moves the releases of keys on which no lock is held to the front, and
// returns how many they are.
func (w *scheduler) freeFirst(rs []release) (free int) {
	held := make(map[string]bool, len(rs))
	for _, r := range rs {
		held[r.key] = false
	}
	w.mu.Lock()
	for l := range w.allLocked {
		if _, ok := held[l.key]; ok {
			held[l.key] = true
		}
	}
	w.mu.Unlock()
	for i, r := range rs {
		if !held[r.key] {
			rs[i], rs[free] = rs[free], r
			free++
		}
	}
	return free
}

// everything returns all locks held.
func (w *scheduler) everything() []*Lock {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(w.allLocked)
}
