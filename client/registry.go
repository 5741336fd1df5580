package client

import (
	"maps"
	"slices"
)

// registry indexes the held locks, by token for the server's pushes and by key, and the pending
// cleanups.
type registry struct {
	// The timers of lease expiries, extensions, cleanups and discovery. Their mutex also guards the fields
	// below and each Lock's state, so that a lock and its alarm change in one step.
	scheduler

	held                map[uint64]*Lock
	byKey               keyIndex
	olderDuplicateLocks map[*Lock]struct{} // earlier Locks for a grant in held, from acquires with the same ticket
	numAttached         int                // number of held locks that are attached to a connection
	earlyLosses         map[uint64]Reason  // losses pushed for tokens not yet in held
	earlyWaiters        map[uint64]int     // waiter counts pushed for tokens not yet in held
	postponed           map[*Lock]*pushes  // locks that wait for conflicting ones
	pendingCleanups     map[*cleanup]struct{}
	cleanupDone         chan struct{} // closed when the next cleanup ends; nil if nothing waits
}

// pushes is what the server has pushed about a lock that is not registered yet.
type pushes struct {
	lost    Reason
	waiters int
}

// maxEarlyPushes limits the pushes kept for grants that their callers have not registered yet. At
// the limit all are dropped, which is safe because lost and contended pushes are only advisory.
const maxEarlyPushes = 1024

func (reg *registry) init(k clock) {
	reg.scheduler.init(k)
	reg.held = make(map[uint64]*Lock)
	reg.byKey = make(keyIndex)
	reg.olderDuplicateLocks = make(map[*Lock]struct{})
	reg.earlyLosses = make(map[uint64]Reason)
	reg.earlyWaiters = make(map[uint64]int)
	reg.postponed = make(map[*Lock]*pushes)
}

// addLock registers a lock that res has granted, and sets its first alarm. It returns a
// nonzero reason if the server has already pushed the lock's loss. If other locks conflict
// with l, it only returns those.
func (reg *registry) addLock(l *Lock, res *result) (lost Reason, conflicts []*Lock) {
	reg.mu.Lock()
	conflicts = reg.byKey.add(l)
	if conflicts != nil {
		reg.mu.Unlock()
		return 0, conflicts
	}
	early := reg.takePushesLocked(l)
	if l.userTicket && reg.held[l.token] != nil {
		reg.olderDuplicateLocks[reg.held[l.token]] = struct{}{}
	}
	reg.held[l.token] = l
	if l.isAttached() {
		reg.numAttached++
		l.bindLocked(res.binding)
	}
	notify := l.recordWaitersLocked(early.waiters)
	first := l.lease.DueAt()
	if l.confirmEpochLocked(res.epoch) {
		first = res.receivedAt
	}
	wake := reg.setAlarmLocked(&l.alarm, first)
	reg.mu.Unlock()
	if wake {
		reg.wakeUp()
	}
	if notify {
		l.startCallback()
	}
	return early.lost, nil
}

// takePushesLocked returns the pushes that were kept for l, and forgets them.
func (reg *registry) takePushesLocked(l *Lock) pushes {
	if len(reg.postponed)+len(reg.earlyLosses)+len(reg.earlyWaiters) == 0 {
		return pushes{}
	}
	early := reg.pushesLocked(l)
	delete(reg.postponed, l)
	delete(reg.earlyLosses, l.token)
	delete(reg.earlyWaiters, l.token)
	return early
}

// pushesLocked returns the pushes that are kept for l. A postponed lock has its own copy, because
// another acquire with its ticket can take those of its token.
func (reg *registry) pushesLocked(l *Lock) pushes {
	if own := reg.postponed[l]; own != nil {
		return *own
	}
	return pushes{reg.earlyLosses[l.token], reg.earlyWaiters[l.token]}
}

// conflicts returns the locks that would keep addLock from registering l.
func (reg *registry) conflicts(l *Lock) []*Lock {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.byKey.conflicts(l)
}

// postpone keeps the pushes about l until addLock or dropPostponed.
func (reg *registry) postpone(l *Lock) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	early := reg.pushesLocked(l)
	reg.postponed[l] = &early
}

func (reg *registry) dropPostponed(l *Lock) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.postponed, l)
}

// removeLock undoes addLock. It returns l's context, if it has one.
func (reg *registry) removeLock(l *Lock) *lockContext {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.byKey.remove(l)
	if reg.held[l.token] == l {
		delete(reg.held, l.token)
	} else {
		delete(reg.olderDuplicateLocks, l)
	}
	if l.isAttached() {
		reg.numAttached--
		l.bindLocked(nil)
	}
	if l.lockCtx != nil || l.isAttached() { // it may refer to the caller's context or callback
		reg.evictAlarmLocked(&l.alarm)
	}
	reg.cancelAlarmLocked(&l.alarm)
	return l.lockCtx
}

// allLocked yields every lock that is held.
func (reg *registry) allLocked(yield func(*Lock) bool) {
	for _, l := range reg.held {
		if !yield(l) {
			return
		}
	}
	maps.Keys(reg.olderDuplicateLocks)(yield)
}

// locksForTokenLocked returns the Locks for a grant. There are several if its ticket was used more
// than once.
func (reg *registry) locksForTokenLocked(token uint64) (handles []*Lock) {
	for l := range reg.olderDuplicateLocks {
		if l.token == token {
			handles = append(handles, l)
		}
	}
	if l := reg.held[token]; l != nil {
		handles = append(handles, l)
	}
	return handles
}

// recordLoss returns the Locks for a grant that has ended. If there are none yet, because the grant
// has only just arrived, the loss is kept for addLock. An expiry is kept only for a postponed lock,
// because most are of locks that have already expired here.
func (reg *registry) recordLoss(token uint64, reason Reason) []*Lock {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for l, early := range reg.postponed {
		if l.token == token {
			early.lost = reason
		}
	}
	if reg.held[token] == nil && reason != LostExpired {
		if len(reg.earlyLosses) >= maxEarlyPushes {
			clear(reg.earlyLosses)
		}
		reg.earlyLosses[token] = reason
	}
	return reg.locksForTokenLocked(token)
}

// recordContention records the number of waiters for a grant, and returns the Locks whose callbacks
// must be started. If the grant has no Lock yet, the number is kept for addLock.
func (reg *registry) recordContention(token uint64, waiters int) []*Lock {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for l, early := range reg.postponed {
		if l.token == token {
			early.waiters = waiters
		}
	}
	if reg.held[token] == nil {
		if len(reg.earlyWaiters) >= maxEarlyPushes {
			clear(reg.earlyWaiters)
		}
		reg.earlyWaiters[token] = waiters
	}
	return slices.DeleteFunc(reg.locksForTokenLocked(token), func(l *Lock) bool { return !l.recordWaitersLocked(waiters) })
}

// heldCount returns how many locks are held.
func (reg *registry) heldCount() int {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return len(reg.held)
}

// cleanupCount returns how many cleanups are in progress.
func (reg *registry) cleanupCount() int {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return len(reg.pendingCleanups)
}

// locksAttachedTo returns the locks that may be attached to n.
func (reg *registry) locksAttachedTo(n *conn) (locks []*Lock) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.numAttached == 0 {
		return nil
	}
	for l := range reg.allLocked {
		if l.isAttached() && l.attachment.moves.MayBeOn(n) {
			locks = append(locks, l)
		}
	}
	return locks
}

// moveUnheldFirst moves the entries whose keys this client does not hold to the front of rs, and
// returns their number.
func (reg *registry) moveUnheldFirst(rs []replayEntry) (free int) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for i, r := range rs {
		if reg.byKey[r.key] == nil {
			rs[i], rs[free] = rs[free], r
			free++
		}
	}
	return free
}

// heldLocks returns all locks that are held.
func (reg *registry) heldLocks() []*Lock {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.Collect(reg.allLocked)
}
