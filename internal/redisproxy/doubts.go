package redisproxy

import (
	"sync"
	"time"
)

// doubtPeriod is how long a doubt is kept at least. It exceeds the time for which a request on a
// connection that the client has given up can still be in flight.
const doubtPeriod = 30 * time.Second

// doubts records the grants that an unanswered request of this proxy may yet shorten or release, so
// that no client is promised more time than that request would leave.
type doubts struct {
	mu           sync.Mutex
	newer, older map[uint64]time.Duration // what is left of the lease, by token
	rotateAt     time.Time
}

func (d *doubts) add(token uint64, lease time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old, ok := d.lookupLocked(token); ok {
		lease = min(old, lease)
	}
	d.newer[token] = lease
}

func (d *doubts) lookup(token uint64) (lease time.Duration, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lookupLocked(token)
}

func (d *doubts) lookupLocked(token uint64) (lease time.Duration, ok bool) {
	if now := time.Now(); now.After(d.rotateAt) {
		if now.Sub(d.rotateAt) > doubtPeriod {
			d.newer = nil
		}
		d.newer, d.older, d.rotateAt = map[uint64]time.Duration{}, d.newer, now.Add(doubtPeriod)
	}
	if lease, ok = d.newer[token]; !ok {
		lease, ok = d.older[token]
	}
	return lease, ok
}
