package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

var errWork = errors.New("the work failed")

func TestDo(t *testing.T) {
	for _, want := range []error{nil, errWork} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			err := h.client.Do(h.Context(), "jobs", func(ctx context.Context, l *Lock) error {
				if l.Err() != nil || ctx.Err() != nil || h.table().Holder("jobs") != l.Token() {
					h.Error("not held")
				}
				return want
			})
			if err != want {
				h.Errorf("error %v, want %v", err, want)
			}
			h.checkAllFree("jobs")
		})
	}
}

func TestDoLost(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		err := h.client.Do(h.Context(), "jobs", func(ctx context.Context, l *Lock) error {
			<-ctx.Done()
			h.checkErr(context.Cause(ctx), ErrNotHeld)
			return errWork
		}, WithLease(time.Second), WithoutAutoExtend())
		h.checkErr(err, ErrNotHeld)
		if !errors.Is(err, errWork) {
			h.Errorf("%v does not tell what fn returned", err)
		}
	})
}

func TestDoContext(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		type name struct{}
		ctx, cancel := context.WithCancel(context.WithValue(h.Context(), name{}, "x"))
		err := h.client.Do(ctx, "jobs", func(ctx context.Context, l *Lock) error {
			if ctx.Value(name{}) != "x" {
				h.Error("fn does not get the caller's values")
			}
			cancel()
			return ctx.Err()
		})
		h.checkErr(err, context.Canceled)
		h.checkAllFree("jobs")
		h.checkErr(h.client.Do(ctx, "jobs", nil), ErrNotAcquired, context.Canceled)
	})
}

func TestDoReleasesOnPanic(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		func() {
			defer func() {
				if recover() == nil {
					h.Error("the panic was swallowed")
				}
			}()
			h.client.Do(h.Context(), "jobs", func(context.Context, *Lock) error { panic("!") })
		}()
		h.checkAllFree("jobs")
	})
}

func TestDoThatReleasesItself(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		if err := h.client.Do(h.Context(), "jobs", func(ctx context.Context, l *Lock) error { return l.Release(ctx) }); err != nil {
			h.Error(err)
		}
	})
}

func TestLeadElectsOne(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		ctx, cancel := context.WithCancel(h.Context())
		var leading, terms atomic.Int32
		const candidates = 5
		done := make(chan error, candidates)
		var clients []*Client
		for range candidates {
			c := h.newClient(h.addrs())
			clients = append(clients, c)
			go func() {
				done <- c.Lead(ctx, "boss", func(ctx context.Context, l *Lock) error {
					leading.Add(1)
					terms.Add(1)
					<-ctx.Done()
					leading.Add(-1)
					return ctx.Err()
				}, WithLease(6*time.Second))
			}()
		}
		for range 10 { // leadership is extended automatically, and passes on when revoked
			time.Sleep(time.Minute)
			synctest.Wait()
			if n := leading.Load(); n != 1 {
				h.Fatalf("%d lead", n)
			}
			h.table().End(h.table().Holder("boss"), "forced")
		}
		time.Sleep(time.Second)
		cancel()
		for range candidates {
			if err := <-done; !errors.Is(err, context.Canceled) {
				h.Errorf("error %v", err)
			}
		}
		if n := terms.Load(); n < 11 { // the last leader's release may have elected one more
			h.Errorf("%d terms", n)
		}
		for _, c := range clients {
			c.Close()
		}
		h.checkAllFree("boss")
	})
}

func TestLeadReturnsResultOfFn(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, want := range []error{nil, errWork} {
			if err := h.client.Lead(h.Context(), "boss", func(context.Context, *Lock) error { return want }); err != want {
				h.Errorf("error %v, want %v", err, want)
			}
		}
		h.checkAllFree("boss")
	})
}

// After a loss Lead campaigns again, whatever fn returned.
func TestLeadCampaignsAgainAfterLoss(t *testing.T) {
	for _, result := range []error{nil, errWork} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			terms := 0
			err := h.client.Lead(h.Context(), "boss", func(ctx context.Context, l *Lock) error {
				if terms++; terms == 3 {
					return nil
				}
				h.table().End(l.Token(), "superseded")
				<-ctx.Done()
				return result
			})
			if err != nil || terms != 3 {
				h.Errorf("%d terms, error %v", terms, err)
			}
		})
	}
}

// The backoff does not grow over many short terms of leadership.
func TestLeadResetsBackoffAfterEachTerm(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		terms, ended := 0, time.Now()
		err := h.client.Lead(h.Context(), "boss", func(ctx context.Context, l *Lock) error {
			h.checkElapsed(ended, 0, 50*time.Millisecond)
			if terms++; terms == 10 {
				return nil
			}
			h.table().End(l.Token(), "forced")
			<-ctx.Done()
			ended = time.Now()
			return nil
		})
		if err != nil {
			h.Error(err)
		}
	})
}

func TestLeadOutlivesAnOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.startOutage(time.Hour)
		began := time.Now()
		err := h.client.Lead(h.Context(), "boss", func(context.Context, *Lock) error { return nil })
		if err != nil {
			h.Error(err)
		}
		h.checkElapsed(began, time.Hour, 4*time.Second)
	})
}

func TestLeadGivesUp(t *testing.T) {
	fn := func(context.Context, *Lock) error { panic("leads") }
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("boss", time.Hour)
		h.checkErr(h.client.Lead(h.Context(), "boss", fn, WithWait(time.Minute)), ErrNotAcquired)
		if err := h.client.Lead(h.Context(), "", fn); err == nil {
			h.Error("no key, no error")
		}
		h.nodes[0].SetHook(refuseAcquires(wire.CodeLimit, 3)) // a transient error
		waiting := make(chan error, 1)
		go func() { waiting <- h.client.Lead(context.Background(), "boss", fn) }()
		time.Sleep(3 * time.Second)
		if n := h.table().Waiting("boss"); n != 1 {
			h.Errorf("%d wait", n)
		}
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool { return false })
		h.client.Close()
		h.checkErr(<-waiting, ErrClosed)
	})
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(refuseAcquires(wire.CodeNotAllowed, 1))
		h.checkErr(h.client.Lead(h.Context(), "boss", fn), ErrUnauthorized)
	})
}
