// Package throttle limits repeated log lines, so that no client can fill a disk, and the goroutines
// that are runnable at one time, so that no crowd can starve the peer links.
package throttle

import (
	"sync"
	"time"
)

// maxKeys bounds memory in case a key is ever derived from client input.
const maxKeys = 1000

// Limiter allows Limit lines per key in each Window and counts the rest.
type Limiter struct {
	Limit  int
	Window time.Duration

	mu      sync.Mutex
	windows map[string]window
}

type window struct {
	start            time.Time
	allowed, skipped int
}

// Allow reports whether to write a line and, if so, how many with the same key were skipped before it.
func (l *Limiter) Allow(key string, now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w, known := l.windows[key]
	if l.windows == nil || (!known && len(l.windows) >= maxKeys) {
		l.windows = map[string]window{}
	}
	if now.Sub(w.start) >= l.Window {
		skipped, w = w.skipped, window{start: now}
	}
	ok = w.allowed < l.Limit
	if ok {
		w.allowed++
	} else {
		w.skipped++
	}
	l.windows[key] = w
	return skipped, ok
}
