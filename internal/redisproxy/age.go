package redisproxy

import (
	"slices"
	"time"
)

// maxAgeError limits the error that checkAge accepts in the time of a grant.
const maxAgeError = 250 * time.Millisecond

// checkAge keeps a step from changing a grant that was made elsewhere after the command had arrived. The
// command may have waited for the cluster while its client's lock expired and passed to the next holder.
//
// A read dates a grant only to within its round trip. Refusing every grant in that doubt would fail the
// program that takes a lock at one proxy and releases it at another right away. So the grant is read once
// more, because the first read may have spanned an outage, and then has the benefit of the doubt, unless
// it can have followed a grant of this proxy whose lease was running when the command arrived.
func (t *transaction) checkAge(s *step) error {
	g, own := s.before, t.own.lookup(s.queue.queueKey)
	if expired := t.turn.expired; t.turn.isLate && (!slices.Contains(t.args, g.value) || !expired.until.IsZero() && g.value == expired.value) {
		return errOvertaken
	}
	lateBy := g.madeBy.Sub(t.arrived.at)
	if lateBy <= 0 || g.token == own.token || t.promises.hasLease(g.token) {
		return nil
	}
	tolerance := maxAgeError
	if g.hasAge {
		if !t.hasReadAgain {
			s.queue.forget()
			delete(t.known, s.key)
			return errConflict
		}
		tolerance = min(tolerance, g.roundTrip)
	}
	if lateBy > tolerance || own.until.After(t.arrived.at) && !g.madeBy.Before(own.until) {
		return errOvertaken
	}
	return nil
}

// markLate follows an acquire. If that succeeded only because a lock expired while it waited, a command
// behind it may come from that lock's holder. checkAge then lets it change only a grant that it names.
//
// The proxy knows of such an expiry if it remembers the lock. Otherwise it assumes one for the commands
// that have waited for long, except on the acquire's own connection, which may pipeline SET and DEL.
func (t *transaction) markLate(q *keyQueue) {
	previous, now := t.own.lookup(q.queueKey), time.Now()
	t.turn.settle(q, func(waiting *turn) {
		if arrived := waiting.request.arrived.at; previous.until.After(arrived) && !previous.until.After(now) {
			waiting.isLate, waiting.expired = true, previous
		} else if waiting.request.conn != t.conn && now.Sub(arrived) > maxAgeError {
			waiting.isLate = true
		}
	})
}
