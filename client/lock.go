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
	auto      bool   // it is extended by itself
	byItself  bool   // the extension under way is such a one
	owed      bool   // released in vain: the next Release tries again
	unsure    bool   // a release has been sent whose outcome nobody knows
	leaseMS   uint32 // as asked for last; 0 = the server's default
	grantedMS uint32 // as granted last
	alarm
	extendAt   instant       // when to extend it next; 0 = not by itself
	extendedAt instant       // sending of the last extension that was answered
	extending  chan struct{} // closed when the extension under way ends; nil = none is
	maxTill    instant       // the longest hold ends then; 0 = none; static
	tie        *tie          // nil unless isTied; static
	scope      *scope        // nil until somebody asks for the context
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
	until := res.base.add(milli(res.leaseMS))
	if res.heard >= until {
		d := a.cleanup()
		d.owes(res.token, res.heard)
		lost := &LostError{Key: a.key, Token: res.token, Reason: LostExpired}
		return failed("acquire", a.key, "before the grant arrived", ErrNotAcquired, lost)
	}
	l.c, l.key, l.token, l.flags, l.slots, l.named = c, a.key, res.token, sp.flags, sp.slots, sp.named
	l.auto, l.leaseMS, l.grantedMS = sp.auto, sp.leaseMS, res.leaseMS
	l.who = l
	if sp.maxHold != 0 {
		l.maxTill = res.heard.add(sp.maxHold)
		until = min(until, l.maxTill)
	}
	l.until.Store(int64(until))
	if l.isTied() {
		l.tie = &tie{ticket: sp.ticket, contended: sp.contended, carriers: []*conn{res.conn}}
	}
	if sp.parent != nil {
		l.scope = newScope(sp.parent)
	}
	if sp.auto {
		l.extendAt = res.base.add(l.lease() / 3)
	}
	c.emit(Event{Kind: EventGranted, Key: l.key, Token: l.token})
	if reason := c.scheduler.hold(l, l.nextAlarm(until)); reason != 0 {
		l.lose(reason)
	}
	if sp.flags&wire.FlagTry == 0 && !sp.named {
		res.conn.turns.add(l.key, l.token, turn{ticket: sp.ticket, slots: sp.slots, flags: sp.flags & wire.FlagShared}, res.heard)
	}
	if l.isTied() && !res.conn.alive() {
		l.detach(res.conn) // it ended before the lock was registered
	}
	return nil
}

// lease is the one granted last. The caller holds scheduler.mu, or is the only one
// who knows the lock.
func (l *Lock) lease() time.Duration { return milli(l.grantedMS) }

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
// the clock, so it is correct immediately after the process was paused.
func (l *Lock) Err() error { return l.errAt(l.c.clock.now()) }

func (l *Lock) errAt(now instant) error {
	if ended := l.ended.Load(); ended != nil {
		return *ended
	}
	if int64(now) < l.until.Load() {
		return nil
	}
	l.expire()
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
			l.cleanup(l.token).due(l.c.clock.now())
		}
		return
	}
	l.lose(LostExpired)
}

// lose ends the lock. It returns false if the lock has ended before.
func (l *Lock) lose(reason Reason) bool {
	err := error(&LostError{Key: l.key, Token: l.token, Reason: reason})
	if !l.end(&err) {
		return false
	}
	l.c.count.lost.Add(1)
	l.c.cfg.log.Warn("lock lost", "key", l.key, "token", l.token, "reason", reason)
	l.c.emit(Event{Kind: EventLost, Key: l.key, Token: l.token, Err: err})
	return true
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

// nextAlarm is when to look at the lock again. The caller holds scheduler.mu, or
// is the only one who knows the lock.
func (l *Lock) nextAlarm(until instant) instant {
	if l.extendAt != 0 && l.extendAt < until {
		return l.extendAt
	}
	return until
}

// ring looks after the lock: it is over, or to be extended, or detached.
func (l *Lock) ring(now instant) (again instant) {
	if l.ended.Load() != nil {
		return 0
	}
	if until := instant(l.until.Load()); now >= until {
		l.expire()
		return 0
	}
	w := &l.c.scheduler
	w.mu.Lock()
	detachedUntil, extend := l.detachedUntil(), l.extendAt != 0 && now >= l.extendAt
	w.mu.Unlock()
	switch {
	case detachedUntil != 0 && now >= detachedUntil:
		l.lose(LostConnection)
		return 0
	case extend: // which moves the lock as well
		again = l.autoExtend(now)
	case detachedUntil != 0:
		again = min(l.reattach(now), l.later())
	default:
		return l.later()
	}
	if detachedUntil != 0 {
		again = min(again, detachedUntil)
	}
	return again
}

// later is nextAlarm for callers without the mutex.
func (l *Lock) later() instant {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	return l.nextAlarm(instant(l.until.Load()))
}
