package replica

import (
	"cmp"
	"time"
)

// roundTripMeter times one heartbeat per failure-detection timeout, which the peer answers immediately.
type roundTripMeter struct {
	nonce    uint64 // of the heartbeat that is being timed; 0 = none
	sentAt   Time
	nextAt   Time
	latest   time.Duration
	estimate time.Duration // the shorter of the last two samples, so that a stall does not count as distance
}

// startIfDue times the heartbeat with this nonce if a sample is due, and reports whether it does.
func (t *roundTripMeter) startIfDue(now Time, nonce uint64, interval time.Duration) bool {
	if t.nonce != 0 || now < t.nextAt {
		return false
	}
	t.nonce, t.sentAt = nonce, now
	t.nextAt = now.Add(interval)
	return true
}

// observeEcho takes a sample, of at most limit, if the timed heartbeat has been echoed.
func (t *roundTripMeter) observeEcho(now Time, echo uint64, limit time.Duration) {
	if t.nonce == 0 || echo < t.nonce {
		return
	}
	sample := min(now.Sub(t.sentAt), limit)
	t.estimate = min(cmp.Or(t.latest, sample), sample)
	t.latest, t.nonce = sample, 0
}

// restart makes a sample due, for a new link. The estimate stays.
func (t *roundTripMeter) restart() { t.nonce, t.nextAt = 0, 0 }

// roundTrip returns the round trip to the farthest peer that may be running; 0 until one is measured.
func (m *peerMesh) roundTrip() (longest time.Duration) {
	m.forEachPeer(func(_ Rank, p *peer) {
		if !p.dead {
			longest = max(longest, p.roundTrip.estimate)
		}
	})
	return longest
}
