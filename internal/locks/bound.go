package locks

import "slices"

// A Bound grant moves to the session that last repeated or extended it. That request may be a
// delayed duplicate on a connection that the client has closed, or may come from another process.
// The holder cannot see such a move and still relies on its own connection. So the grant keeps its
// previous sessions as fallbacks, and its grace period starts only when the last of them has ended.

// maxFallbacks limits the fallbacks of one grant. A grant that reaches the limit has
// sessions that are not recorded, so it lasts for its lease.
const maxFallbacks = 64

// addFallback records a Bound grant's current session as a fallback, before the grant moves to
// session to.
func (t *Table) addFallback(id uint32, to Session) {
	c := t.claims.at(id)
	if c.state != holding || c.flags&Bound == 0 || !t.isConnected(c.session) || len(t.fallbackSessions[id]) == maxFallbacks {
		return
	}
	open := slices.DeleteFunc(t.fallbackSessions[id], func(s Session) bool { return s == to || !t.isConnected(s) })
	t.fallbackSessions[id] = append(open, c.session)
}

// moveToFallback moves a Bound grant to its latest fallback session that is still connected, and
// reports whether there was one.
func (t *Table) moveToFallback(id uint32, fx *Effects) bool {
	sessions := t.fallbackSessions[id]
	if len(sessions) == maxFallbacks {
		return false
	}
	for i, s := range slices.Backward(sessions) {
		if t.isConnected(s) {
			t.fallbackSessions[id] = sessions[:i]
			t.moveToSession(id, s)
			t.notifyContended(id, fx)
			return true
		}
	}
	return false
}

// With Config.KeepInheritedBound, the holder of a grant from an earlier epoch may also rely on a
// connection to an earlier active node, which can answer pings for any length of time. That connection
// is a fallback whose end this node never sees. So the replies about such a grant name the epoch, and
// the grant lasts for its lease until a repeat names it too: its holder does that once it relies on
// this node alone. No other process does, and a request that was sent before the epoch cannot.

// epochToConfirm returns the epoch that a grant's holder has yet to confirm, or 0.
func (t *Table) epochToConfirm(id uint32) Token {
	c := t.claims.at(id)
	if !t.cfg.KeepInheritedBound || c.flags&Bound == 0 || Token(c.refOrToken) > t.epoch.token || t.epochConfirmed[id] {
		return 0
	}
	return t.epoch.token
}

// confirmEpoch binds an inherited grant to this node's sessions, if epoch is the current one.
func (t *Table) confirmEpoch(id uint32, epoch Token) {
	if epoch != 0 && epoch == t.epochToConfirm(id) {
		t.epochConfirmed[id] = true
	}
}

// boundGraceEnd returns the end of the grace period for a Bound grant whose last session is being
// detached.
func (t *Table) boundGraceEnd(now Time, id uint32) Time {
	start := t.findSession(t.claims.at(id).session).detachedAt
	switch n := len(t.fallbackSessions[id]); {
	case n == maxFallbacks:
		return Never
	case n > 0: // a detach takes several calls, and a fallback session may have ended since the first
		start = now
	}
	delete(t.fallbackSessions, id)
	if t.epochToConfirm(id) != 0 {
		return Never
	}
	return start.Add(t.cfg.ReattachGrace)
}
