package client

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// capturedLog holds a client's warnings.
type capturedLog struct {
	h      *harness
	logger *slog.Logger
	mu     sync.Mutex
	text   bytes.Buffer
}

func (h *harness) captureLog() *capturedLog {
	l := &capturedLog{h: h}
	l.logger = slog.New(slog.NewTextHandler(lockedWriter{&l.mu, &l.text}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return l
}

// captureDefaultLog is captureLog for slog.Default.
func (h *harness) captureDefaultLog() *capturedLog {
	l, before := h.captureLog(), slog.Default()
	slog.SetDefault(l.logger)
	h.Cleanup(func() { slog.SetDefault(before) })
	return l
}

// check fails unless the log has text that many times.
func (l *capturedLog) check(text string, times int) {
	l.h.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Count(l.text.String(), text) != times {
		l.h.Errorf("want %q %d times in:\n%s", text, times, l.text.String())
	}
}

// outages start an outage of the only node, and return how to end it.
var outages = map[string]func(h *harness) (end func()){
	"down": func(h *harness) func() {
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		return func() { h.net.SetMode("n1:7620", fakeserver.Serving) }
	},
	"not active": func(h *harness) func() {
		h.nodes[0].Demote("", "")
		return func() { h.nodes[0].SetRole(wire.RoleActive, "", "") }
	},
	"unavailable": func(h *harness) func() {
		h.replyToAll(wire.OpAcquire, errorReply(wire.CodeUnavailable))
		h.nodes[0].CutAll()
		return func() { h.nodes[0].SetHook(nil) }
	},
	"crash loop": func(h *harness) func() {
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				c.Cut()
			}
			return r.Op == wire.OpAcquire
		})
		h.nodes[0].CutAll()
		return func() { h.nodes[0].SetHook(nil) }
	},
}

func TestUnlimitedWaitOutlastsAnOutage(t *testing.T) {
	for form, wait := range map[string]func(ctx context.Context, c *Client) error{
		"Do": func(ctx context.Context, c *Client) error { return c.Do(ctx, "a", workFor(0)) },
		"Do with a deadline": func(ctx context.Context, c *Client) error {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			return c.Do(ctx, "a", workFor(0))
		},
		"AcquireAll": func(ctx context.Context, c *Client) error {
			_, err := c.AcquireAll(ctx, []string{"a", "b"})
			return err
		},
	} {
		for outage, start := range outages {
			t.Run(form+"/"+outage, func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					log := h.captureDefaultLog()
					h.dial()
					held := Locks{h.acquire("a", WithLease(time.Hour)), h.acquire("b", WithLease(time.Hour))}
					done := make(chan error, 1)
					go func() { done <- wait(h.Context(), h.client) }()
					synctest.Wait()
					end := start(h)
					time.Sleep(time.Minute)
					log.check("still waiting", 1)
					end()
					h.checkErr(held.Release(h.Context()))
					h.checkErr(<-done)
				})
			})
		}
	}
}

// The outage begins after the wait for the first key, while the second is being tried.
func TestAcquireAllOutlastsAnOutageBetweenItsWaits(t *testing.T) {
	for _, opts := range [][]AcquireOption{{WithLease(time.Hour)}, {WithLease(time.Hour), WithWait(time.Hour)}} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			first := h.acquire("a", WithLease(time.Hour))
			done := make(chan error, 1)
			go func() {
				_, err := h.client.AcquireAll(h.Context(), []string{"a", "b"}, opts...)
				done <- err
			}()
			synctest.Wait()
			h.ignoreRequests(wire.OpAcquire)
			h.release(first)
			synctest.Wait()
			end := outages["down"](h)
			h.nodes[0].SetHook(nil)
			time.Sleep(time.Minute)
			end()
			h.checkErr(<-done)
		})
	}
}

func TestWhatEndsAWaitInAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		opts []AcquireOption
		end  func(h *harness, cancel func())
		want []error
	}{
		"its own limit": {[]AcquireOption{WithWait(90 * time.Second)}, func(*harness, func()) {}, []error{ErrNotAcquired, ErrNoActive}},
		"deadline":      {nil, func(*harness, func()) { time.Sleep(time.Minute) }, []error{ErrNotAcquired, ErrNoActive, context.DeadlineExceeded}},
		"cancellation":  {nil, func(_ *harness, cancel func()) { cancel() }, []error{ErrNotAcquired, ErrNoActive, context.Canceled}},
		"Close":         {nil, func(h *harness, _ func()) { h.client.Close() }, []error{ErrClosed}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.acquire("jobs", WithLease(time.Hour))
				ctx, cancel := context.WithTimeout(h.Context(), 2*time.Minute)
				defer cancel()
				waiting := h.startAcquire(ctx, "jobs", c.opts...)
				outages["down"](h)
				time.Sleep(time.Minute)
				c.end(h, cancel)
				h.checkErr((<-waiting).err, c.want...)
			})
		})
	}
}

func TestLeadLogsEachOutageOnce(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		log := h.captureDefaultLog()
		end := outages["down"](h)
		h.dial()
		ctx, cancel := context.WithCancel(h.Context())
		var leaders sync.WaitGroup
		defer leaders.Wait()
		defer cancel()
		for range 3 {
			leaders.Go(func() {
				_ = h.client.Lead(ctx, "boss", func(ctx context.Context, _ *Lock) error { <-ctx.Done(); return nil }, WithLease(time.Hour))
			})
		}
		time.Sleep(time.Minute)
		log.check("no active node: n1:7620: ", 1)
		for i, outage := range []time.Duration{time.Second, time.Minute} {
			end()
			time.Sleep(time.Minute)
			outages["down"](h)
			time.Sleep(outage)
			log.check("no active node: n1:7620: ", 1+i)
		}
		end()
		time.Sleep(time.Minute)
	})
}

func TestFollowLogsAnOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		log := h.captureDefaultLog()
		outages["down"](h)
		h.dial()
		ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
		defer cancel()
		for _, err := range h.client.Follow(ctx, "boss") {
			h.checkErr(err, ErrNoActive, context.DeadlineExceeded)
		}
		log.check("still waiting", 1)
	})
}

// Each crash is followed by a welcome, which must not count as the end of the outage.
func TestCrashLoopIsLoggedOnceForAllCalls(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		log := h.captureDefaultLog()
		h.dial()
		end := outages["crash loop"](h)
		var waiters sync.WaitGroup
		for _, key := range []string{"a", "b", "c"} {
			waiters.Go(func() { h.checkErr(h.client.Do(h.Context(), key, workFor(0))) })
			time.Sleep(time.Minute)
		}
		log.check("still waiting", 1)
		end()
		waiters.Wait()
	})
}
