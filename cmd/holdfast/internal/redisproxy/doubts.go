package redisproxy

import (
	"context"
	"slices"
	"sync"
	"time"
)

// doubtPeriod is how long a doubt is kept at least. It exceeds the time for which a read, or a
// request on a connection that the client has given up, can still be in flight.
const doubtPeriod = 30 * time.Second

// doubts keeps commands from relying on a grant that this proxy may yet end. Without it, a client
// that repeats an acquire after a timeout could find its own value and take that for success, just
// before the first try releases the grant.
type doubts struct {
	mu           sync.Mutex
	claims       map[claim][]chan struct{} // each channel is closed when its acquire is settled
	newer, older map[uint64]doubt          // by token
	rotateAt     time.Time
}

// claim identifies the acquires that could have made a grant, before their tokens are known.
type claim struct{ key, value string }

// doubt describes a request that can end a grant at any time.
type doubt struct {
	withdrawn bool          // the grant was never reported to its client, and is being released
	lease     time.Duration // what the request leaves of the lease
}

// beginClaim announces an acquire. The caller calls settled once the grant has been refused,
// reported or marked as withdrawn.
func (d *doubts) beginClaim(c claim) (settled func()) {
	done := make(chan struct{})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.claims == nil {
		d.claims = map[claim][]chan struct{}{}
	}
	d.claims[c] = append(d.claims[c], done)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		close(done)
		if d.claims[c] = slices.DeleteFunc(d.claims[c], func(other chan struct{}) bool { return other == done }); len(d.claims[c]) == 0 {
			delete(d.claims, c)
		}
	}
}

// awaitClaims waits until the acquires that have been announced for c so far are settled.
func (d *doubts) awaitClaims(ctx context.Context, c claim) error {
	d.mu.Lock()
	pending := slices.Clone(d.claims[c])
	d.mu.Unlock()
	for _, done := range pending {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (d *doubts) add(token uint64, new doubt) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old, ok := d.lookupLocked(token); ok {
		new = doubt{old.withdrawn || new.withdrawn, min(old.lease, new.lease)}
	}
	d.newer[token] = new
}

func (d *doubts) lookup(token uint64) (doubt, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lookupLocked(token)
}

func (d *doubts) lookupLocked(token uint64) (doubt, bool) {
	if now := time.Now(); now.After(d.rotateAt) {
		if now.Sub(d.rotateAt) > doubtPeriod {
			d.newer = nil
		}
		d.newer, d.older, d.rotateAt = map[uint64]doubt{}, d.newer, now.Add(doubtPeriod)
	}
	found, ok := d.newer[token]
	if !ok {
		found, ok = d.older[token]
	}
	return found, ok
}
