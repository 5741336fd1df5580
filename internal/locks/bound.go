package locks

import "slices"

// A Bound grant moves to whichever session repeated or extended it last. That may be a
// delayed duplicate on a connection that its client has closed, or another process. The
// holder cannot see such a move and goes on counting on its own connection. So the grant
// keeps the sessions that it has left as fallbacks, and its grace starts only when the
// last of them has ended.

// maxFallbacks limits the fallbacks of one grant. A grant that reaches the limit has
// sessions that are not recorded, so it lasts for its lease.
const maxFallbacks = 64

// addFallback records the session of a claim that is about to move to another.
func (t *Table) addFallback(id uint32, to Session) {
	c := t.claims.at(id)
	if c.state != holding || c.flags&Bound == 0 || !t.here(c.session) || len(t.fallbacks[id]) == maxFallbacks {
		return
	}
	open := slices.DeleteFunc(t.fallbacks[id], func(s Session) bool { return s == to || !t.here(s) })
	t.fallbacks[id] = append(open, c.session)
}

// fallBack moves a Bound grant to its latest fallback that is still open, and reports
// whether there was one.
func (t *Table) fallBack(id uint32, fx *Effects) bool {
	sessions := t.fallbacks[id]
	if len(sessions) == maxFallbacks {
		return false
	}
	for i, s := range slices.Backward(sessions) {
		if t.here(s) {
			t.fallbacks[id] = sessions[:i]
			t.moveTo(id, s)
			t.tellContended(id, fx)
			return true
		}
	}
	return false
}

// boundGrace returns when a Bound grant ends whose last session is being detached.
func (t *Table) boundGrace(now Time, id uint32) Time {
	c := t.claims.at(id)
	start := t.session(c.session).goneAt
	switch n := len(t.fallbacks[id]); {
	case n == maxFallbacks:
		return Never
	case n > 0: // a detach takes several steps, and a fallback may have ended since the first
		start = now
	}
	delete(t.fallbacks, id)
	if c.since <= t.epoch.began {
		start = max(start, t.epoch.began.Add(t.cfg.InheritedGraceDelay))
	}
	return start.Add(t.cfg.ReattachGrace)
}
