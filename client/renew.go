package client

import (
	"time"

	"holdfast/wire"
)

// What a held lock does in the background: its alarm ends it at Until, and has it
// extended or reattached when that is due.

// minRetry keeps tiny leases from turning extensions into load.
const minRetry = 10 * time.Millisecond

// renewal is the state of a lock's background requests, guarded by scheduler.mu.
type renewal struct {
	queued  bool    // renew is in the send queue
	next    instant // no try before
	pending *conn   // of the latest try, until its response
}

// setAutoExtend switches the automatic extension on or off.
func (l *Lock) setAutoExtend(on bool) {
	w := &l.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.auto = on; l.ended.Load() == nil && w.setLocked(&l.alarm, l.nextAlarm()) {
		w.rouse()
	}
}

// nextAlarm is when the lock is to be extended, or else its Until. The caller holds
// scheduler.mu, or is the only one who knows the lock.
func (l *Lock) nextAlarm() instant {
	until := instant(l.until.Load())
	if !l.auto || until == l.maxTill {
		return until
	}
	return until.add(-milli(l.grantedMS) * 2 / 3)
}

func (l *Lock) ring(now instant) (again instant) {
	if l.errAt(now) != nil {
		return 0
	}
	w := &l.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	if next := l.nextAlarm(); now < next && !l.detachedLocked() {
		return next
	}
	if l.renewal == nil {
		l.renewal = new(renewal)
	}
	switch r := l.renewal; {
	case r.queued:
	case now < r.next:
		return min(r.next, instant(l.until.Load()))
	default:
		r.queued = true
		l.c.renewals.submit(l.renew)
	}
	return instant(l.until.Load())
}

// renew sends what is due as soon as there is a connection. It waits for a limited time,
// since the lock may end meanwhile; the alarm queues it again.
func (l *Lock) renew() {
	c, now := l.c, l.c.clock.now()
	if l.ended.Load() != nil {
		return
	}
	t := c.newPatientRetry(c.ctx, now.add(noActiveTime))
	if _, err := c.repeat(&t, now, l.tryRenewal); err != nil {
		l.renewAt(now.add(c.cfg.releaseEvery), nil)
	}
}

// renewAt allows the next try at next. pending is the connection of the present one, if any.
func (l *Lock) renewAt(next instant, pending *conn) {
	w := &l.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	*l.renewal = renewal{next: next, pending: pending}
	if l.ended.Load() == nil && w.setLocked(&l.alarm, next) {
		w.rouse()
	}
}

func (l *Lock) tryRenewal(n *conn, now instant) (result, error) {
	if l.errAt(now) != nil {
		return result{}, nil
	}
	w := &l.c.scheduler
	w.mu.Lock()
	extend, reattach, leaseMS, silent := now >= l.nextAlarm(), l.detachedLocked(), l.leaseMS, l.renewal.pending
	timeout := min(max(milli(l.grantedMS)/6, minRetry), tryTime) // it need not double: late responses count
	w.mu.Unlock()
	if silent != nil {
		silent.doubt()
	}
	var o owner
	var r wire.Request
	switch {
	case extend: // which moves the lock as well
		if left := l.maxTill.sub(now); l.maxTill != 0 && left < milli(n.leaseMS(leaseMS)) {
			leaseMS, _ = milliseconds("", left) // positive, since Until has not passed
		}
		o, r = l.newExtension(n, now, leaseMS, false)
	case reattach:
		o, r = l.newReattachment(n, leaseMS)
	default:
		l.renewAt(now, nil)
		return result{}, nil
	}
	l.renewAt(now.add(timeout), n)
	res, err := n.post(l.c.calls.get(l.key), &r, renewalTry{l, o}, now)
	if !res.final() {
		o.finish(&call{res: res})
	}
	return res, err
}

// renewalTry is the owner of a background extension or reattachment.
type renewalTry struct {
	l *Lock
	owner
}

func (t renewalTry) finish(cl *call) {
	t.owner.finish(cl)
	c, next, err := t.l.c, instant(0), error(nil)
	if !cl.res.final() {
		if next, err = c.nextTry(&cl.res, cl.sent); err != nil { // the lease is at stake, so it tries all the same
			next = cl.sent.add(c.cfg.releaseEvery)
		}
	}
	w := &c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	r := t.l.renewal
	if r.next, r.pending = next, nil; t.l.ended.Load() == nil && w.setLocked(&t.l.alarm, next) {
		w.rouse()
	}
}
