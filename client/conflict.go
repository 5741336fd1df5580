package client

import (
	"time"

	"holdfast/wire"
)

// A server that does not know a lock, such as one that has restarted without a journal, can grant
// its key to the same client again. That proves the loss of the earlier lock, which is then reported
// before the new grant. Two grants of a semaphore are not compared, nor those of different resources of a pool.

// keyIndex holds, for each key, the first of a list of its locks. Those that are still held do not
// conflict with each other. It is guarded by registry.mu.
type keyIndex map[string]*Lock

// add registers l, unless it returns conflicts.
func (x keyIndex) add(l *Lock) (conflicts []*Lock) {
	if first := x[l.key]; first != nil {
		conflicts = x.conflicts(l)
		if conflicts != nil {
			return conflicts
		}
		l.nextOfKey, first.prevOfKey = first, l
	}
	x[l.key] = l
	return nil
}

func (x keyIndex) remove(l *Lock) {
	prev, next := l.prevOfKey, l.nextOfKey
	l.prevOfKey, l.nextOfKey = nil, nil
	if next != nil {
		next.prevOfKey = prev
	}
	switch {
	case prev != nil:
		prev.nextOfKey = next
	case next != nil:
		x[l.key] = next
	default:
		delete(x, l.key)
	}
}

// conflicts returns the locks that no server would grant together with l.
func (x keyIndex) conflicts(l *Lock) (found []*Lock) {
	for other := x[l.key]; other != nil; other = other.nextOfKey {
		if other.endErr.Load() != nil || l.hasOtherResourceThan(other) {
			continue
		}
		if l.canShareKeyWith(other) { // and so with the rest
			break
		}
		found = append(found, other)
	}
	return found
}

func (l *Lock) hasOtherResourceThan(other *Lock) bool {
	mine, theirs := l.Resource(), other.Resource()
	return mine != theirs && mine != "" && theirs != ""
}

func (l *Lock) canShareKeyWith(other *Lock) bool {
	sameGrant := l.userTicket && l.token == other.token
	return sameGrant || l.flags&other.flags&wire.FlagShared != 0 || (l.slots > 1 && other.slots > 1)
}

// displace ends the locks that conflict with l, the grant in res. It declines that grant instead if it
// is the earlier one, and was overtaken on another connection. A lower token alone does not show
// that, because another server's tokens can be lower.
func (a *acquisition) displace(conflicts []*Lock, l *Lock, res *result) (err error) {
	a.c.registry.postpone(l)
	defer func() {
		if err != nil || a.spec.tokenOnly { // l will not be registered
			a.c.registry.dropPostponed(l)
		}
	}()
	if err := a.awaitNotices(conflicts, l, res); err != nil {
		return err
	}
	for _, old := range conflicts {
		if old.Err() == nil && res.token < old.token && res.notBefore <= old.receivedAt {
			return a.refuseGrant(res, LostDenied)
		}
	}
	for _, old := range conflicts {
		old.lose(LostDenied)
	}
	return nil
}

// noticeTimeout is how long a grant waits for the notice that a conflicting lock was lost. The notice
// has the reason, and the grant may have overtaken it on another connection.
const noticeTimeout = 100 * time.Millisecond

// awaitNotices waits for the end of the conflicting locks with lower tokens, but leaves l at least
// half of its time. It declines the grant if the client is closed meanwhile.
func (a *acquisition) awaitNotices(conflicts []*Lock, l *Lock, res *result) error {
	c := a.c
	if !c.delayClose() {
		return nil
	}
	defer c.interruptedCallers.Done()
	validFor := l.lease.LostAt().sub(res.notBefore)
	if l.flags&wire.FlagBound != 0 {
		validFor = min(validFor, res.conn.welcome.bindingWindow)
	}
	until := min(res.receivedAt.add(noticeTimeout), res.notBefore.add(validFor/2))
	for _, old := range conflicts {
		for old.token < l.token && old.endErr.Load() == nil && c.clock.now() < until {
			select {
			case <-time.After(time.Millisecond): // old's context would also end with its parent
			case <-a.retry.ctx.Done():
				return nil
			case <-c.closed:
				c.declineGrant(a.key, res, a.spec.othersMayHold())
				return newOpError("acquire", a.key, "", ErrClosed)
			}
		}
	}
	return nil
}
