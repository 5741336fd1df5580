package node

import (
	"net/netip"
	"time"

	"holdfast/internal/locks"
)

// rateLimiter limits what each address may ask of the table in a second. They are here,
// below every transport, so that one that comes over all of them has no more. A
// nil *rateLimiter bounds nothing, and costs a comparison for each command.
//
// An address may use up a second's requests at once, and has them back a second
// later. So what was not heard of for a second need not be remembered: there are
// two generations, and the older one is forgotten when the younger is a second old.
type rateLimiter struct {
	each time.Duration // what one request takes of the second

	young, old map[netip.Addr]*rate
	since      locks.Time // of young
}

// mostRates bounds the addresses of a generation. Where more come within a second the
// oldest are forgotten early, and have their whole second again.
const mostRates = 100_000

// rate is how far an address has used up its second: until that instant.
type rate struct{ until locks.Time }

func newRateLimiter(perSecond int) *rateLimiter {
	if perSecond == 0 {
		return nil
	}
	return &rateLimiter{each: time.Second / time.Duration(perSecond), young: map[netip.Addr]*rate{}}
}

// of returns the rate of an address; nil where there is no bound.
func (r *rateLimiter) of(now locks.Time, a netip.Addr) *rate {
	if r == nil {
		return nil
	}
	if now.Sub(r.since) >= time.Second || len(r.young) >= mostRates {
		r.young, r.old, r.since = map[netip.Addr]*rate{}, r.young, now
	}
	one := r.young[a]
	if one == nil {
		if one = r.old[a]; one == nil {
			one = new(rate)
		}
		r.young[a] = one
	}
	return one
}

// admits counts a command, and says whether the table may see it. Only acquires
// are refused: a release that is not done would keep others waiting, and costs no
// more than its refusal.
func (r *rateLimiter) admits(now locks.Time, one *rate, op locks.Op) bool {
	if one == nil {
		return true
	}
	switch op {
	case locks.OpAcquire, locks.OpRelease, locks.OpExtend, locks.OpCancel, locks.OpCancelTicket:
	default: // an operator's, or the node's own
		return true
	}
	next := max(one.until, now).Add(r.each)
	if next.Sub(now) <= time.Second {
		one.until = next
		return true
	}
	return op != locks.OpAcquire
}

// addressOf reads the address of a client as edges write it: with a port or without.
func addressOf(remote string) netip.Addr {
	if at, err := netip.ParseAddrPort(remote); err == nil {
		return Network(at.Addr())
	}
	a, _ := netip.ParseAddr(remote) // those without one, as in tests, count as one
	return Network(a)
}
