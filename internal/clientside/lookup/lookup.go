// Package lookup keeps name lookups out of the time limits for reaching a node. With one name server
// down, every lookup takes 5 s, which is as long as most of those limits.
package lookup

import (
	"context"
	"net/http/httptrace"
	"sync"
	"time"
)

// Timeout is the limit of a lookup itself. It allows for several dead name servers.
const Timeout = 30 * time.Second

// Observe returns a context that calls started and ended for each lookup that package net makes with it.
// That includes those of a user's dialer.
func Observe(ctx context.Context, started, ended func()) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { started() },
		DNSDone:  func(httptrace.DNSDoneInfo) { ended() },
	})
}

// WithTimeout is like context.WithTimeout, but the time of lookups with the returned context does not
// count, up to Timeout. So the context has no deadline of its own.
func WithTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	l := &limit{left: d, resumedAt: time.Now(), done: make(chan struct{})}
	l.Context = Observe(parent, l.pause, l.resume)
	l.timer = time.AfterFunc(d, func() { l.end(context.DeadlineExceeded) })
	if err := parent.Err(); err != nil {
		l.end(err)
	}
	detach := context.AfterFunc(parent, func() { l.end(parent.Err()) })
	return l, func() {
		detach()
		l.end(context.Canceled)
		l.timer.Stop()
	}
}

// limit is a context whose timer pauses during lookups.
type limit struct {
	context.Context
	timer *time.Timer
	done  chan struct{}

	mu        sync.Mutex // guards the fields below
	err       error
	lookups   int           // in flight
	left      time.Duration // as of resumedAt
	resumedAt time.Time
}

func (l *limit) Done() <-chan struct{} { return l.done }

func (l *limit) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *limit) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
		close(l.done)
	}
}

func (l *limit) pause() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookups++
	if l.lookups == 1 && l.err == nil {
		l.left -= time.Since(l.resumedAt)
		l.timer.Reset(Timeout)
	}
}

func (l *limit) resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookups--
	if l.lookups == 0 && l.err == nil {
		l.resumedAt = time.Now()
		l.timer.Reset(l.left)
	}
}
