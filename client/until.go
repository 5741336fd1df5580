package client

import "holdfast/wire"

// extensionSent records x as in flight, and lowers Until if x can shorten the lease. It must be
// called before x is sent.
func (l *Lock) extensionSent(x *extension, now instant) {
	l.c.registry.mu.Lock()
	defer l.c.registry.mu.Unlock()
	if l.lease.Sent(&x.Extension, now) {
		l.publishUntilLocked()
	}
}

// extensionEnded updates Until with the result of x, which was sent at sent.
func (l *Lock) extensionEnded(x *extension, res *result, sent instant) {
	l.c.registry.mu.Lock()
	defer l.c.registry.mu.Unlock()
	if res.status != wire.StatusExtended {
		l.lease.Failed(&x.Extension, res.outcomeUnknown())
	} else if l.lease.Extended(&x.Extension, sent, fromMillis(res.leaseMS), x.leaseMS == l.leaseMS) {
		l.publishUntilLocked()
	}
}

// publishUntilLocked moves Until and the lock's alarm, unless the lock has ended.
func (l *Lock) publishUntilLocked() {
	if l.endErr.Load() == nil {
		l.copyLeaseTimes()
		l.setAlarmLocked(l.lease.DueAt())
	}
}

func (l *Lock) copyLeaseTimes() {
	l.lostAt.Store(int64(l.lease.LostAt()))
	l.until.Store(int64(l.lease.Until()))
}

// setAlarmLocked makes the lock's alarm fire no later than at, unless the lock has ended.
func (l *Lock) setAlarmLocked(at instant) {
	if reg := &l.c.registry; l.endErr.Load() == nil && reg.setAlarmLocked(&l.alarm, at) {
		reg.wakeUp()
	}
}
