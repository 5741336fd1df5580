package link

import (
	"slices"
	"sync"
	"time"
)

const (
	// minWindowBytes may always be in flight. That is about TCP's own initial window.
	minWindowBytes = 2 * sentFragmentBytes

	// probesPerWindow is how often the sender asks for an echo while it fills a window.
	probesPerWindow = 4

	// maxMarks limits the heartbeats that are timed at once. Later ones share the last entry.
	maxMarks = 256
)

// traffic is a kind of data that has a window of its own, so that neither can starve the other.
type traffic int

const (
	bulkTraffic traffic = iota // the link's bulk lane
	sideTraffic                // other connections to the same peer: see Transport.Throttle
	trafficKinds
)

// flowControl limits the data that is on its way to a peer, and with it the queue in which a heartbeat
// waits. The package comment has the rule.
type flowControl struct {
	timeout time.Duration // Config.Timeout

	mu       sync.Mutex // guards what follows
	windows  [trafficKinds]window
	marks    []mark        // the heartbeats without an echo, oldest first
	started  bool          // a heartbeat has been sent; until then no echo could open a window
	base     time.Duration // the round trip without a queue, at most maxBase
	shortest time.Duration // of all round trips; 0 before the first
	echoed   chan struct{} // closed at the next echo; nil if nothing waits for it
}

// window counts the bytes of one kind of traffic since the link came up.
type window struct {
	sent    int64
	arrived int64
	probed  int64 // sent at the last probe
	limit   int64 // for the bytes in flight

	lastSentAt time.Time
}

func (w *window) inFlight() int64 { return w.sent - w.arrived }

// mark records a heartbeat, and the windows at the time when it was sent.
type mark struct {
	nonce   uint64
	sentAt  time.Time
	windows [trafficKinds]window
}

func newFlowControl(timeout time.Duration) *flowControl {
	f := &flowControl{timeout: timeout}
	f.base = f.maxBase()
	for i := range f.windows {
		f.windows[i].limit = minWindowBytes
	}
	return f
}

// maxBase is the longest round trip that the failure-detection timeout is meant for.
func (f *flowControl) maxBase() time.Duration { return f.timeout * 2 / 5 }

// target is the round trip that a full window may cause.
func (f *flowControl) target() time.Duration { return f.base + f.timeout/4 }

// admit counts n bytes as sent and returns nil, or returns a channel that is closed when it is worth
// asking again.
func (f *flowControl) admit(kind traffic, n int) (retry <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.started {
		return nil
	}
	if w := &f.windows[kind]; w.inFlight() < w.limit {
		w.sent += int64(n)
		w.lastSentAt = time.Now()
		return nil
	}
	if f.echoed == nil {
		f.echoed = make(chan struct{})
	}
	return f.echoed
}

// takeProbe reports whether the caller must ask for an echo now.
func (f *flowControl) takeProbe() (due bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.windows {
		if w := &f.windows[i]; w.sent-max(w.probed, w.arrived) >= w.limit/probesPerWindow {
			w.probed = w.sent
			due = true
		}
	}
	return due
}

// markHeartbeat records that a heartbeat is about to be written.
func (f *flowControl) markHeartbeat(nonce uint64, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.started = true
	f.marks = append(f.marks[:min(len(f.marks), maxMarks-1)], mark{nonce, now, f.windows})
}

// handleEcho adjusts the windows to the newest heartbeat that has arrived. It returns a lower limit
// for the present round trip, or 0 if the echo is not new. The echo's own delay would be too high,
// because the peer may have kept it for its next heartbeat.
func (f *flowControl) handleEcho(nonce uint64, now time.Time) (roundTrip time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for n < len(f.marks) && f.marks[n].nonce <= nonce {
		n++
	}
	if n == 0 {
		return 0
	}
	echoed := f.marks[n-1]
	f.marks = slices.Delete(f.marks, 0, n)
	took := max(now.Sub(echoed.sentAt), time.Microsecond) // a coarse clock may not have advanced
	f.adjustBaseLocked(took)
	for i := range f.windows {
		f.windows[i].adjust(echoed.windows[i], f.target(), now)
	}
	if f.echoed != nil {
		close(f.echoed)
		f.echoed = nil
	}
	if len(f.marks) > 0 {
		return max(f.shortest, now.Sub(f.marks[0].sentAt))
	}
	return f.shortest
}

// adjustBaseLocked follows a shorter round trip at once. A longer one counts only when the windows
// cannot shrink any further, as after a change of the route.
func (f *flowControl) adjustBaseLocked(took time.Duration) {
	if f.shortest == 0 || took < f.shortest {
		f.shortest = took
	}
	isSmallest := max(f.windows[bulkTraffic].limit, f.windows[sideTraffic].limit) == minWindowBytes
	if took < f.base || (took > f.target() && isSmallest) {
		f.base = min(took, f.maxBase())
	}
}

// adjust handles the echo of a heartbeat that was sent when the window was then. The limit grows by no
// more than what has arrived, which doubles it in a round trip, because a shaper lets a short burst
// pass at a rate that it does not sustain.
func (w *window) adjust(then window, target time.Duration, now time.Time) {
	took := max(now.Sub(then.lastSentAt), time.Microsecond)
	fits := float64(then.inFlight()) * target.Seconds() / took.Seconds()
	grown := w.limit + then.sent - w.arrived
	w.limit = max(int64(min(fits, float64(grown))), minWindowBytes)
	w.arrived = then.sent
}

// shortestRoundTrip returns 0 if no heartbeat has been echoed.
func (f *flowControl) shortestRoundTrip() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.shortest
}
