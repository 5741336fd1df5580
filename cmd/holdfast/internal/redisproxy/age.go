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
// it can have followed a grant of this proxy whose lease may have been running when the command arrived.
func (t *transaction) checkAge(s *step) error {
	g, own := s.before, t.own.lookup(s.queue.queueKey)
	if t.mayMeanExpiredGrant(g, own.expired) {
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
	if lateBy > tolerance || (own.latest.After(t.arrived.at) && !g.madeBy.Before(own.until)) {
		return errOvertaken
	}
	return nil
}

// mayMeanExpiredGrant covers a grant that was made here: its acquire may have arrived before the command,
// and succeeded only because the lock of the command's client expired while both waited. The command may
// then change g only if it names g's value, and that differs from the expired one's. After two
// expiries, the first one's value is no longer known.
func (t *transaction) mayMeanExpiredGrant(g grant, expired expiry) bool {
	if expired.at.After(t.arrived.at) {
		return g.value == expired.value || expired.previousAt.After(t.arrived.at) || !slices.Contains(t.args, g.value)
	}
	return t.turn.isLate && !slices.Contains(t.args, g.value)
}

// markLate follows an acquire. The proxy does not know of the expiry of another proxy's lock, so it assumes
// one for the commands that have waited for long. It spares those of the acquire's own connection, which
// may pipeline SET and DEL.
func (t *transaction) markLate(q *keyQueue) {
	t.turn.settle(q, func(waiting *turn) {
		if waiting.request.conn != t.conn && time.Since(waiting.request.arrived.at) > maxAgeError {
			waiting.isLate = true
		}
	})
}
