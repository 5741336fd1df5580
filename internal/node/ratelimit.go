package node

import (
	"net/netip"
	"time"

	"holdfast/internal/locks"
)

// rateLimiter limits the requests per second from each address. It sits below all transports, so
// that an address has one limit across them. A nil *rateLimiter allows everything, and costs one
// comparison per command.
//
// An address may use a whole second's allowance in a burst, and regains it a second later. An
// address that has been idle for a second therefore needs no state: the buckets are kept in two
// generations, and the previous one is dropped when the current one is a second old.
type rateLimiter struct {
	costPerRequest time.Duration // one second divided by the limit

	current, previous map[netip.Addr]*rateBucket
	rotatedAt         locks.Time // when the current generation began
}

// maxRateBuckets limits the addresses in one generation. If more appear within a second, the oldest
// are dropped early and regain their full allowance.
const maxRateBuckets = 100_000

// rateBucket is the rate limit state of one address: the time at which it will have its full
// allowance again.
type rateBucket struct{ refilledAt locks.Time }

func newRateLimiter(perSecond int) *rateLimiter {
	if perSecond == 0 {
		return nil
	}
	return &rateLimiter{costPerRequest: time.Second / time.Duration(perSecond), current: map[netip.Addr]*rateBucket{}}
}

// bucketFor returns the bucket of an address, or nil if there is no limit.
func (r *rateLimiter) bucketFor(now locks.Time, a netip.Addr) *rateBucket {
	if r == nil {
		return nil
	}
	if now.Sub(r.rotatedAt) >= time.Second || len(r.current) >= maxRateBuckets {
		r.previous = r.current
		r.current = map[netip.Addr]*rateBucket{}
		r.rotatedAt = now
	}
	bucket := r.current[a]
	if bucket == nil {
		bucket = r.previous[a]
		if bucket == nil {
			bucket = new(rateBucket)
		}
		r.current[a] = bucket
	}
	return bucket
}

// allow counts a command and reports whether it may run. Only acquires are refused: refusing a
// release would keep other clients waiting, and costs as much as running it.
func (r *rateLimiter) allow(now locks.Time, bucket *rateBucket, op locks.Op) bool {
	switch op {
	case locks.OpAcquire, locks.OpRelease, locks.OpExtend, locks.OpCancel, locks.OpCancelTicket:
	default: // operator commands and the node's own are exempt
		return true
	}
	next := max(bucket.refilledAt, now).Add(r.costPerRequest)
	if next.Sub(now) <= time.Second {
		bucket.refilledAt = next
		return true
	}
	return op != locks.OpAcquire
}

// rateLimitAddr parses a client's address, with or without a port, and returns the address that its
// rate limit applies to.
func rateLimitAddr(remote string) netip.Addr {
	if at, err := netip.ParseAddrPort(remote); err == nil {
		return Network(at.Addr())
	}
	a, _ := netip.ParseAddr(remote) // clients without a valid address, as in tests, share one bucket
	return Network(a)
}
