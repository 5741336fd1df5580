package client

import (
	"context"
	"sync/atomic"
	"time"

	"holdfast/wire"
)

// Lock is a lock that was granted. It may be used by any number of goroutines.
type Lock struct {
	// Static.
	c     *Client
	key   string
	token uint64
	flags wire.Flags
	slots uint16
	named bool // the ticket is the user's

	until atomic.Int64          // an instant
	ended atomic.Pointer[error] // nil while held

	// Guarded by Client.scheduler.mu, as is the alarm. What most locks do without is
	// behind pointers: a busy program makes hundreds of thousands a second.
	auto      bool   // it is extended automatically
	owed      bool   // released in vain: the next Release tries again
	unsure    bool   // a release has been sent whose outcome nobody knows
	leaseMS   uint32 // as asked for last; 0 = the server's default
	grantedMS uint32 // the lease that Until was last computed from
	alarm
	unanswered *extensions // nil until the first extension
	renewal    *renewal    // nil until the first background request
	maxTill    instant     // the longest hold ends then; 0 = none; static
	tie        *tie        // nil unless isTied; static
	scope      *scope      // nil until somebody asks for the context
}

// scope is the context of a lock.
type scope struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func newScope(parent context.Context) *scope {
	ctx, cancel := context.WithCancelCause(parent)
	return &scope{ctx, cancel}
}

// granted makes l the Lock of a grant. After an error nothing is held.
func (c *Client) granted(a *acquisition, res *result, l *Lock) error {
	sp := &a.spec
	lease := milli(res.leaseMS)
	if expired := res.heard >= res.base.add(lease); expired || a.unconfirmed(res) {
		c.decline(a.key, res, sp.named)
		lost := &LostError{Key: a.key, Token: res.token, Reason: LostConnection}
		if expired {
			lost.Reason = LostExpired
		}
		return failed("acquire", a.key, "before the grant arrived", ErrNotAcquired, lost)
	}
	l.c, l.key, l.token, l.flags, l.slots, l.named = c, a.key, res.token, sp.flags, sp.slots, sp.named
	l.auto, l.leaseMS = sp.auto, sp.leaseMS
	l.who = l
	if sp.maxHold != 0 {
		l.maxTill = res.heard.add(sp.maxHold)
	}
	l.setUntil(res.base.add(lease), lease)
	if l.isTied() {
		l.tie = &tie{ticket: sp.ticket, contended: sp.contended, carriers: []*conn{res.conn}}
	}
	if sp.parent != nil {
		l.scope = newScope(sp.parent)
	}
	c.emit(Event{Kind: EventGranted, Key: l.key, Token: l.token})
	if reason := c.scheduler.hold(l, res.binding); reason != 0 {
		l.lose(reason)
	}
	if sp.flags&wire.FlagTry == 0 && !sp.named && !res.conn.has(wire.FeatureLossless) {
		res.conn.turns.add(l.key, l.token, turn{ticket: sp.ticket, slots: sp.slots, flags: sp.flags & wire.FlagShared}, res.heard)
	}
	if l.isTied() && res.binding.closed.Load() {
		l.detach(res.conn) // it closed before the lock was registered
	}
	return nil
}

// Key returns the key of the lock.
func (l *Lock) Key() string { return l.key }

// Token returns the fencing token: larger for each later grant of the key.
// Pass it to the resource that the lock protects, which refuses a smaller
// token than it has seen.
func (l *Lock) Token() uint64 { return l.token }

// Until returns the time up to which the lease is known to run, by the local monotonic
// clock. The lock ends sooner if it is released or revoked.
func (l *Lock) Until() time.Time { return l.c.clock.time(instant(l.until.Load())) }

// Err returns nil while the lock is held, then ErrReleased or a *LostError. It reads
// the clock, so it is correct immediately after the process was paused, except that a
// bound lock whose connection still seems open gets one more ping.
func (l *Lock) Err() error { return l.errAt(l.c.clock.now()) }

func (l *Lock) errAt(now instant) error {
	if ended := l.ended.Load(); ended != nil {
		return *ended
	}
	switch {
	case int64(now) >= l.until.Load():
		l.expire()
	case !l.unbound(now):
		return nil
	case l.lose(LostConnection):
		l.releaseLater()
	}
	return *l.ended.Load()
}

// Context returns a context that ends when the lock is released or lost.
// context.Cause tells which: ErrReleased or a *LostError.
func (l *Lock) Context() context.Context {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	if l.scope == nil {
		l.scope = newScope(context.Background())
		if ended := l.ended.Load(); ended != nil {
			l.scope.cancel(*ended)
		}
	}
	return l.scope.ctx
}

// expire ends the lock because Until has passed.
func (l *Lock) expire() {
	if l.maxTill != 0 && l.until.Load() >= int64(l.maxTill) {
		if l.lose(LostMaxHold) { // the server's lease may run on
			l.releaseLater()
		}
		return
	}
	l.lose(LostExpired)
}

// lose ends the lock. It returns false if the lock has ended before.
func (l *Lock) lose(reason Reason) bool {
	if !l.loseQuietly(reason) {
		return false
	}
	l.reportLoss(reason)
	return true
}

// loseQuietly is lose without reportLoss, which calls the user's logger and observer.
func (l *Lock) loseQuietly(reason Reason) bool {
	err := error(&LostError{Key: l.key, Token: l.token, Reason: reason})
	if !l.end(&err) {
		return false
	}
	l.c.count.lost.Add(1)
	return true
}

func (l *Lock) reportLoss(reason Reason) {
	l.c.cfg.log.Warn("lock lost", "key", l.key, "token", l.token, "reason", reason)
	l.c.emit(Event{Kind: EventLost, Key: l.key, Token: l.token, Err: *l.ended.Load()})
}

// end makes err the lock's, if it had none, and tells its context.
func (l *Lock) end(err *error) bool {
	if !l.ended.CompareAndSwap(nil, err) {
		return false
	}
	if scope := l.c.scheduler.drop(l); scope != nil {
		scope.cancel(*err)
	}
	return true
}
