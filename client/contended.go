package client

// This file runs the callbacks of WithContended.

// recordWaitersLocked records the number of waiters. It returns true if the callback is not
// running; the caller must then call startCallback after unlocking registry.mu.
func (l *Lock) recordWaitersLocked(waiters int) (idle bool) {
	if l.attachment == nil || l.attachment.onContended == nil || waiters == 0 {
		return false // another Lock for the same grant, without WithContended
	}
	l.attachment.waiters = waiters
	idle = !l.attachment.callbackRunning
	l.attachment.callbackRunning = true
	return idle
}

// startCallback runs the callback in its own goroutine, because it may do what a reader must not,
// such as releasing the lock. Close waits for it.
func (l *Lock) startCallback() {
	c := l.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dialingStopped {
		c.callbacks.Go(l.runCallbacks)
	}
}

// runCallbacks calls the callback until no new waiter count is left.
func (l *Lock) runCallbacks() {
	for waiters := l.takeWaiters(); waiters != 0; waiters = l.takeWaiters() {
		l.attachment.onContended(l, waiters)
	}
}

// takeWaiters returns and clears the unreported waiter count. It returns 0 if there is none or the
// lock has ended.
func (l *Lock) takeWaiters() (waiters int) {
	l.c.registry.mu.Lock()
	defer l.c.registry.mu.Unlock()
	if l.endErr.Load() == nil {
		waiters = l.attachment.waiters
	}
	l.attachment.waiters, l.attachment.callbackRunning = 0, waiters != 0
	return waiters
}
