package client

import "time"

// What a held lock does in the background: its alarm ends it at Until, and has a worker
// extend or reattach it when that is due.

// minRetry keeps tiny leases from turning extensions into load.
const minRetry = 10 * time.Millisecond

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
	if !l.renewing {
		if next := l.nextAlarm(); now < next && !l.detachedLocked() {
			return next
		}
		l.renewing = true
		l.c.renewals.submit(l.renew)
	}
	return instant(l.until.Load())
}

// renew extends or reattaches the lock. It tries for a limited time, so that a lock that
// ends during an outage does not keep its worker; the alarm submits it again.
func (l *Lock) renew() {
	c, w := l.c, &l.c.scheduler
	next := c.clock.now()
	t := c.newPatientRetry(c.ctx, next.add(noActiveTime))
	t.background = true
	if _, err := c.repeat(&t, next, func(n *conn, now instant) (result, error) { return l.tryRenewal(&t, n, now) }); err != nil {
		next = next.add(c.cfg.releaseEvery)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.renewing = false; l.ended.Load() == nil && w.setLocked(&l.alarm, next) {
		w.rouse()
	}
}

// tryRenewal sends what is due, if anything still is.
func (l *Lock) tryRenewal(t *retry, n *conn, now instant) (result, error) {
	if l.errAt(now) != nil {
		return result{}, nil
	}
	w := &l.c.scheduler
	w.mu.Lock()
	extend, reattach, leaseMS := now >= l.nextAlarm(), l.detachedLocked(), l.leaseMS
	t.timeout = min(max(milli(l.grantedMS)/6, minRetry), tryTime) // it need not double: late responses count
	w.mu.Unlock()
	switch {
	case extend: // which moves the lock as well
		if left := l.maxTill.sub(now); l.maxTill != 0 && left < milli(n.leaseMS(leaseMS)) {
			leaseMS, _ = milliseconds("", left) // positive, since Until has not passed
		}
		return l.tryExtension(t, n, now, leaseMS, false)
	case reattach:
		return l.tryReattachment(t, n, now, leaseMS)
	}
	return result{}, nil
}
