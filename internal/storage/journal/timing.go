package journal

import "time"

// callTiming measures the writer's disk calls. It is guarded by Log.mu.
type callTiming struct {
	startedAt    time.Time     // of the call in flight; zero if there is none
	slowestEnded time.Duration // since the last SlowestCall
}

// SlowestCall returns the duration of the longest disk call that has ended since it was last asked, or
// is still in flight.
func (l *Log) SlowestCall() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	slowest := l.timing.slowestEnded
	l.timing.slowestEnded = 0
	if !l.timing.startedAt.IsZero() {
		slowest = max(slowest, time.Since(l.timing.startedAt))
	}
	return slowest
}

func (t *callTiming) endCall() {
	*t = callTiming{slowestEnded: max(t.slowestEnded, time.Since(t.startedAt))}
}
