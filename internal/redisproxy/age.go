package redisproxy

import "time"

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
