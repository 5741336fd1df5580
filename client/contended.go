package client

// Telling holders that others wait.

// hearLocked notes that so many wait. It returns true if the callback is not at
// work: then the caller must call tell once it has given scheduler.mu up.
func (l *Lock) hearLocked(waiters int) (idle bool) {
	if l.tie == nil || l.tie.contended == nil || waiters == 0 {
		return false // another handle of the same grant, which did not ask
	}
	l.tie.waiters = waiters
	idle = !l.tie.telling
	l.tie.telling = true
	return idle
}

// tell runs the callback in a goroutine of its own: it may do what a reader
// must not, such as releasing the lock. Close waits for it.
func (l *Lock) tell() {
	c := l.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.down {
		c.telling.Go(l.tellAll)
	}
}

// tellAll calls back until there is nothing new.
func (l *Lock) tellAll() {
	for waiters := l.news(); waiters != 0; waiters = l.news() {
		l.tie.contended(l, waiters)
	}
}

// news is how many wait, if that was not told yet and still matters.
func (l *Lock) news() (waiters int) {
	l.c.scheduler.mu.Lock()
	defer l.c.scheduler.mu.Unlock()
	if l.ended.Load() == nil {
		waiters = l.tie.waiters
	}
	l.tie.waiters, l.tie.telling = 0, waiters != 0
	return waiters
}
