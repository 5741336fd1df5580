package redisproxy

import (
	"sync"
	"time"
)

const (
	// memoryPeriod is how long a record is kept at least. It exceeds the time for which a request on a
	// connection that the client has given up can still be in flight.
	memoryPeriod = 30 * time.Second
	// minRemembered is how many reported leases are kept at least, within that period.
	minRemembered = 1 << 15
)

// promises keeps an earlier command from taking away time that a later one reports, where the key's
// queue cannot: after the earlier one has ended without a response, or before it has joined the queue.
type promises struct {
	mu     sync.Mutex
	doubts recent[time.Duration] // what an unanswered shortening or release would leave of the lease
	leases recent[commandID]     // the last command that acquired or extended the grant
}

// addDoubt records that a request may yet shorten a grant to lease, or release it if that is 0.
func (p *promises) addDoubt(token uint64, lease time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, ok := p.doubts.lookup(token); ok {
		lease = min(old, lease)
	}
	p.doubts.put(token, lease)
}

// mayPromise reports whether no unanswered request can leave the grant less than lease.
func (p *promises) mayPromise(token uint64, lease time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	limit, inDoubt := p.doubts.lookup(token)
	return !inDoubt || lease <= limit
}

// addLease records that r acquires or extends a grant.
func (p *promises) addLease(token uint64, r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.leases.newer) >= minRemembered {
		p.leases.rotate()
	}
	id := commandID{r.conn.id, r.received.read}
	if last, _ := p.leases.lookup(token); p.isOvertakenLocked(token, r) { // either may be the later one
		id = commandID{severalConns, max(last.read, id.read)}
	}
	p.leases.put(token, id)
}

// hasLease reports whether a command has lately acquired or extended a grant here.
func (p *promises) hasLease(token uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.leases.lookup(token)
	return ok
}

// mayRevoke reports whether r can shorten or release a grant.
func (p *promises) mayRevoke(token uint64, r *request) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.isOvertakenLocked(token, r)
}

// isOvertakenLocked reports whether the grant's lease comes from a command that may have arrived after
// r. The commands of one connection are always in order.
func (p *promises) isOvertakenLocked(token uint64, r *request) bool {
	last, _ := p.leases.lookup(token)
	return last.read > r.arrived.read && last.connID != r.conn.id
}

// commandID identifies a command by the read that received it.
type commandID struct {
	connID int64
	read   uint64
}

const severalConns = -1

// recent maps tokens to values, and forgets each after one or two memoryPeriods.
type recent[V any] struct {
	newer, older map[uint64]V
	rotateAt     time.Time
}

func (r *recent[V]) put(token uint64, value V) {
	r.expire()
	r.newer[token] = value
}

func (r *recent[V]) lookup(token uint64) (value V, ok bool) {
	r.expire()
	if value, ok = r.newer[token]; !ok {
		value, ok = r.older[token]
	}
	return value, ok
}

func (r *recent[V]) expire() {
	if overdue := time.Since(r.rotateAt); overdue > 0 {
		if overdue > memoryPeriod {
			r.newer = nil
		}
		r.rotate()
	}
}

func (r *recent[V]) rotate() {
	r.older = r.newer
	r.newer = map[uint64]V{}
	r.rotateAt = time.Now().Add(memoryPeriod)
}
