package client

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestWhichLocksAreExtended(t *testing.T) {
	const lease = 30 * time.Second  // also the default
	const observed = 25 * time.Hour // without a maximum hold
	type form = func(h *harness, work func(context.Context, *Lock) error, opts ...AcquireOption)
	plain := func(acquire func(h *harness, opts ...AcquireOption) (*Lock, error)) form {
		return func(h *harness, work func(context.Context, *Lock) error, opts ...AcquireOption) {
			l, err := acquire(h, opts...)
			if err != nil {
				h.Fatal(err)
			}
			work(h.Context(), l)
		}
	}
	first := func(ls Locks, err error) (*Lock, error) { return append(ls, nil)[0], err }
	forms := map[string]form{
		"block Do": func(h *harness, work func(context.Context, *Lock) error, opts ...AcquireOption) {
			h.client.Do(h.Context(), "k", work, opts...)
		},
		"block TryDo": func(h *harness, work func(context.Context, *Lock) error, opts ...AcquireOption) {
			h.client.TryDo(h.Context(), "k", work, opts...)
		},
		"Acquire": plain(func(h *harness, o ...AcquireOption) (*Lock, error) { return h.client.Acquire(h.Context(), "k", o...) }),
		"TryAcquire": plain(func(h *harness, o ...AcquireOption) (*Lock, error) {
			return h.client.TryAcquire(h.Context(), "k", o...)
		}),
		"AcquireAll": plain(func(h *harness, o ...AcquireOption) (*Lock, error) {
			return first(h.client.AcquireAll(h.Context(), []string{"k"}, o...))
		}),
		"TryAcquireEach": plain(func(h *harness, o ...AcquireOption) (*Lock, error) {
			return first(h.client.TryAcquireEach(h.Context(), []string{"k"}, o...))
		}),
	}
	for name, run := range forms {
		named := lease
		if strings.HasPrefix(name, "block") {
			named = observed
		}
		for i, c := range []struct {
			opts []AcquireOption
			want time.Duration
		}{
			{nil, observed},
			{[]AcquireOption{WithLease(0), WithMaxHold(time.Hour)}, time.Hour},
			{[]AcquireOption{WithLease(lease)}, named},
			{[]AcquireOption{WithAutoExtend(), WithLease(lease), WithMaxHold(time.Hour)}, time.Hour},
			{[]AcquireOption{WithoutAutoExtend()}, lease},
		} {
			t.Run(fmt.Sprint(name, "/", i), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.dial(WithPing(time.Hour, time.Second))
					var held time.Duration
					run(h, func(_ context.Context, l *Lock) error {
						began := time.Now()
						select {
						case <-l.Context().Done():
						case <-time.After(observed):
						}
						held = time.Since(began)
						return nil
					}, c.opts...)
					if held != c.want {
						h.Errorf("held for %v, want %v", held, c.want)
					}
				})
			})
		}
	}
}

func TestTicketNeedsALeaseOnlyInAPlainAcquire(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.checkErr(h.client.Do(h.Context(), "block", workFor(time.Minute), WithTicket([16]byte{1})))
		h.release(h.acquire("extended", WithTicket([16]byte{2}), WithAutoExtend()))
		_, err := h.client.TryAcquireToken(h.Context(), "token", WithTicket([16]byte{3}))
		if err != nil {
			h.Error(err)
		}
		time.Sleep(31 * time.Second)
		h.checkAllFree()
	})
}

func TestLossIsReportedEarly(t *testing.T) {
	for lease, margin := range map[time.Duration]time.Duration{6 * time.Second: time.Second, 10 * time.Minute: 5 * time.Second} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			h.ignoreRequests(wire.OpExtend)
			began := time.Now()
			err := h.client.Do(h.Context(), "jobs", func(ctx context.Context, l *Lock) error {
				<-ctx.Done()
				h.checkElapsed(began, lease-margin, 0)
				h.checkUntil(l, began, lease)
				time.Sleep(margin / 2)
				h.checkHeldOnServer(l)
				return nil
			}, WithLease(lease))
			h.checkErr(err, ErrNotHeld)
			h.checkAllFree("jobs")
		})
	}
}

func TestShorteningMovesTheEarlyNoticeAtOnce(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.ignoreRequests(wire.OpExtend)
		began := time.Now()
		h.checkErr(l.Extend(h.Context(), 3*time.Second), ErrNotHeld)
		h.checkElapsed(began, 2500*time.Millisecond, 0)
	})
}

func TestLateExtensionReleasesNothingWhileTheWorkStops(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpExtend {
				late := *r
				time.AfterFunc(time.Until(l.Until())-4*time.Second, func() { c.Reply(&late, wire.Reply{Status: wire.StatusExtended, LeaseMS: 30_000}) })
			}
			return r.Op == wire.OpExtend
		})
		time.Sleep(29 * time.Second)
		h.checkHeldOnServer(l)
		h.checkErr(l.Release(h.Context()), ErrNotHeld)
		h.checkAllFree("jobs")
	})
}

func TestEarlyLossKeepsTheMinimumHold(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		var lock *Lock
		h.tryDo(h.Context(), Lost, "jobs", func(ctx context.Context, l *Lock) error {
			lock = l
			h.ignoreRequests(wire.OpExtend)
			<-ctx.Done()
			return nil
		}, WithHoldAtLeast(time.Minute))
		time.Sleep(4 * time.Second)
		h.checkHeldOnServer(lock)
	})
}

func TestGrantThatArrivesAfterItsNoticeIsDeclined(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpAcquire {
				late := *r
				time.AfterFunc(110*time.Millisecond, func() { c.Reply(&late, wire.Reply{Status: wire.StatusGranted, Token: 5, LeaseMS: 120}) })
			}
			return r.Op == wire.OpAcquire || r.Op == wire.OpPing
		})
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNotAcquired, ErrNotHeld)
	})
}

func TestExtendWithoutALengthNeverShortens(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		began := time.Now()
		l := h.acquire("jobs", WithLease(9*time.Minute), WithAutoExtend())
		h.checkErr(l.Extend(h.Context(), 0))
		h.checkUntil(l, began, 9*time.Minute)
		time.Sleep(3*time.Minute + time.Second)
		h.checkRequestedLeases(0, 540_000)
	})
}

func TestLossAndFailedReleaseReachTheDefaultLog(t *testing.T) {
	for want, cause := range map[string]func(h *harness, l *Lock){
		"its lease expired":     func(*harness, *Lock) { time.Sleep(time.Hour) },
		"that it is not held":   func(h *harness, l *Lock) { h.table().End(l.Token(), "released") },
		`msg="release failed; `: func(h *harness, _ *Lock) { h.ignoreRequests(wire.OpRelease) },
		"":                      func(*harness, *Lock) {},
	} {
		for _, opts := range [][]Option{nil, {WithLogger(slog.New(slog.DiscardHandler))}} {
			var logged strings.Builder
			previous := slog.Default()
			slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
			inBubble(t, 1, func(h *harness) {
				h.dial(opts...)
				l := h.acquire("jobs", WithLease(time.Minute))
				cause(h, l)
				l.Release(h.Context())
			})
			slog.SetDefault(previous)
			got, expected := logged.String(), want != "" && opts == nil
			if (expected && (strings.Count(got, "\n") != 1 || !strings.Contains(got, want))) || (!expected && got != "") {
				t.Errorf("%q, with %d options: logged %q", want, len(opts), got)
			}
		}
	}
}
