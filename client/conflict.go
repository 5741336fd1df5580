package client

import "holdfast/wire"

// A server that does not know a lock, such as one that has restarted without a journal, can grant
// its key to the same client again. That proves the loss of the earlier lock, which is then reported
// before the new grant. Two grants of a semaphore are not compared.

// keyIndex holds, for each key, the first of a list of its locks. Those that are still held do not
// conflict with each other. It is guarded by scheduler.mu.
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
		if other.endErr.Load() != nil {
			continue
		}
		if l.canShareKeyWith(other) { // and so with the rest
			break
		}
		found = append(found, other)
	}
	return found
}

func (l *Lock) canShareKeyWith(other *Lock) bool {
	sameGrant := l.userTicket && l.token == other.token
	return sameGrant || l.flags&other.flags&wire.FlagShared != 0 || (l.slots > 1 && other.slots > 1)
}

// displace ends the locks that conflict with the grant in res. It returns false instead if that grant
// is the earlier one, and was overtaken on another connection. A lower token alone does not show
// that, because another server's tokens can be lower.
func displace(conflicts []*Lock, res *result) bool {
	for _, old := range conflicts {
		if old.Err() == nil && res.token < old.token && res.notBefore <= old.receivedAt {
			return false
		}
	}
	for _, old := range conflicts {
		old.lose(LostDenied)
	}
	return true
}
