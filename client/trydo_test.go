package client

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

var errOfWork = errors.New("the work failed")

func workFor(d time.Duration) func(context.Context, *Lock) error {
	return func(context.Context, *Lock) error {
		time.Sleep(d)
		return nil
	}
}

// tryDo calls TryDo and checks the outcome. A nil work must not run.
func (h *harness) tryDo(ctx context.Context, want Outcome, key string, work func(context.Context, *Lock) error, opts ...AcquireOption) error {
	h.Helper()
	ran := false
	got, err := h.client.TryDo(ctx, key, func(ctx context.Context, l *Lock) error {
		ran = true
		if work == nil {
			return nil
		}
		return work(ctx, l)
	}, opts...)
	if got != want || (err == nil) != (got == Done) || ran != (work != nil) {
		h.Errorf("%s: %s, %v, ran: %v; want %s", key, got, err, ran, want)
	}
	return err
}

func (h *harness) stopNode() {
	h.net.SetMode(h.addr(0), fakeserver.Refusing)
	h.nodes[0].CutAll()
}

func TestTryDoWithoutTheLock(t *testing.T) {
	refuse := func(code wire.Code) func(*harness) {
		return func(h *harness) { h.replyToAll(wire.OpAcquire, errorReply(code)) }
	}
	for name, tc := range map[string]struct {
		prepare func(h *harness)
		want    Outcome
	}{
		"taken": {func(h *harness) { h.table().Take("jobs", time.Hour) }, Busy},
		"down":  {(*harness).stopNode, Unavailable},
		"frozen": {func(h *harness) {
			h.net.SetMode(h.addr(0), fakeserver.Unresponsive)
			h.nodes[0].Vanish()
		}, Unavailable},
		"no active node": {func(h *harness) { h.nodes[0].Demote("", "") }, Unavailable},
		"a limit":        {refuse(wire.CodeLimit), Unavailable},
		"not serving":    {refuse(wire.CodeUnavailable), Unavailable},
		"a grant that has expired": {func(h *harness) {
			h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, r *wire.Request) {
				late := wire.Request{Op: r.Op, ID: r.ID, Key: []byte("jobs")}
				time.AfterFunc(time.Second/2, func() { c.Reply(&late, wire.Reply{Status: wire.StatusGranted, Token: 8, LeaseMS: 100}) })
			}))
		}, Unavailable},
		"not allowed": {refuse(wire.CodeNotAllowed), Failed},
		"a wrong auth token": {func(h *harness) {
			h.replyToAll(wire.OpHello, errorReply(wire.CodeUnauthenticated))
			h.client.Close()
			h.dial()
		}, Failed},
		"a mismatch": {refuse(wire.CodeMismatch), Failed},
		"closed":     {func(h *harness) { h.client.Close() }, Failed},
	} {
		for _, wait := range []time.Duration{0, time.Second} {
			t.Run(name+"/"+wait.String(), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.dial(WithPatience())
					tc.prepare(h)
					h.tryDo(h.Context(), tc.want, "jobs", nil, WithWait(wait))
				})
			})
		}
	}
}

func TestTryDoWaitsAsLongAsItIsTold(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		began := time.Now()
		h.table().Take("jobs", time.Minute)
		h.checkErr(h.tryDo(h.Context(), Busy, "jobs", nil), ErrNotAcquired)
		h.tryDo(h.Context(), Busy, "jobs", nil, WithWait(time.Hour), WithWait(0))
		h.checkElapsed(began, 0, time.Millisecond)
		h.tryDo(h.Context(), Done, "jobs", workFor(0), WithWait(time.Hour))
		h.checkElapsed(began, time.Minute, time.Second)
	})
}

func TestTryDoAndTheCallersContext(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		oneSecond := func() context.Context {
			ctx, cancel := context.WithTimeout(h.Context(), time.Second)
			h.Cleanup(cancel)
			return ctx
		}
		h.tryDo(oneSecond(), Failed, "jobs", func(ctx context.Context, _ *Lock) error {
			<-ctx.Done()
			return ctx.Err()
		})
		h.checkAllFree()

		cancelled, cancel := context.WithCancelCause(h.Context())
		cancel(ErrNoActive) // of another lock
		h.tryDo(cancelled, Failed, "jobs", nil)
		h.ignoreRequests(wire.OpAcquire)
		h.tryDo(oneSecond(), Failed, "jobs", nil)
		h.stopNode()
		time.Sleep(time.Millisecond)
		h.tryDo(oneSecond(), Unavailable, "jobs", nil)
	})
}

func TestTryDoAfterTheWork(t *testing.T) {
	for name, tc := range map[string]struct {
		work   func(h *harness, l *Lock)
		lost   Reason
		logged bool
	}{
		"outlasts its lease": {work: func(*harness, *Lock) { time.Sleep(5 * time.Minute) }},
		"releases":           {work: func(h *harness, l *Lock) { h.release(l) }},
		"the release fails":  {work: func(h *harness, _ *Lock) { h.stopNode() }, logged: true},
		"the maximum hold":   {work: func(*harness, *Lock) { time.Sleep(time.Hour) }, lost: LostMaxHold},
		"closed":             {work: func(h *harness, _ *Lock) { h.client.Close() }, lost: LostClosed},
		"forced": {lost: LostForced, work: func(h *harness, l *Lock) {
			h.table().End(l.Token(), "forced")
			<-l.Context().Done()
		}},
		"the release finds the loss": {work: func(h *harness, l *Lock) { h.table().End(l.Token(), "released") }, lost: LostDenied},
		"its own release finds the loss": {lost: LostDenied, work: func(h *harness, l *Lock) {
			h.table().End(l.Token(), "released")
			l.Release(h.Context())
		}},
	} {
		for workErr, want := range map[error]Outcome{nil: Done, errOfWork: Failed} {
			for _, minHold := range []time.Duration{0, time.Minute} {
				t.Run(name, func(t *testing.T) {
					inBubble(t, 1, func(h *harness) {
						var log bytes.Buffer
						h.dial(WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
						if tc.lost != 0 {
							want = Lost
						}
						err := h.tryDo(h.Context(), want, "jobs", func(_ context.Context, l *Lock) error {
							tc.work(h, l)
							return workErr
						}, WithMaxHold(10*time.Minute), WithHoldAtLeast(minHold))
						lost, _ := errors.AsType[*LostError](err)
						switch {
						case tc.lost == 0 && err != workErr:
							h.Errorf("got %v, want %v", err, workErr)
						case tc.lost != 0 && (lost == nil || lost.Reason != tc.lost || errors.Is(err, errOfWork) != (workErr != nil)):
							h.Errorf("got %v, want %v and %v", err, tc.lost, workErr)
						}
						if !tc.logged && tc.lost != LostClosed {
							h.checkAllFree()
						}
						h.client.Close()
						if strings.Contains(log.String(), "release failed") != tc.logged {
							h.Errorf("the log:\n%s", &log)
						}
					})
				})
			}
		}
	}
}

func TestTryDoPassesOnTheErrorOfAnInnerLock(t *testing.T) {
	for name, inner := range map[string]func(h *harness, ctx context.Context) error{
		"busy": func(h *harness, ctx context.Context) error { return h.tryDo(ctx, Busy, "jobs", nil) },
		"unavailable": func(h *harness, ctx context.Context) error {
			h.stopNode()
			return h.tryDo(ctx, Unavailable, "inner", nil)
		},
		"lost": func(h *harness, ctx context.Context) error {
			return h.client.Do(ctx, "inner", workFor(time.Minute), WithoutAutoExtend())
		},
		"not released": func(h *harness, ctx context.Context) error {
			h.ignoreRequests(wire.OpRelease)
			return h.client.Do(ctx, "inner", workFor(0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				var want error
				err := h.tryDo(h.Context(), Failed, "jobs", func(ctx context.Context, _ *Lock) error {
					want = inner(h, ctx)
					return want
				})
				if err != want {
					h.Errorf("got %v, want %v", err, want)
				}
			})
		})
	}
}

func TestTryDoTakesTheOptionsOfAnAcquire(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.tryDo(h.Context(), Done, "jobs", workFor(0), WithLease(time.Minute), WithSlots(4), WithWeight(2), WithValue("v"), BoundToConnection())
		r := h.nodes[0].Requests(wire.OpAcquire)[0]
		if r.LeaseMS != 60_000 || r.Slots != 4 || r.Weight != 2 || string(r.Value) != "v" || r.Flags&wire.FlagBound == 0 {
			h.Errorf("the request is %+v", r)
		}
	})
}

func TestTryDoRefusesInvalidOptions(t *testing.T) {
	for want, opts := range map[string][]AcquireOption{
		"WithHoldAtLeast: -1ns": {WithHoldAtLeast(-1)},
		"which is 1m0s":         {WithHoldAtLeast(time.Minute + 1), WithMaxHold(time.Minute)},
		"BoundToConnection":     {WithHoldAtLeast(time.Minute), BoundToConnection()},
		"needs WithWait":        {WaitThroughOutages()},
		"WithWait: -1ns":        {WithWait(-1)},
		"no shared mode":        {Shared(), WithSlots(2)},
	} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			err := h.tryDo(h.Context(), Failed, "jobs", nil, opts...)
			if err == nil || !strings.Contains(err.Error(), want) || len(h.nodes[0].Requests()) > 0 {
				h.Errorf("got %v, want %q and no request", err, want)
			}
		})
	}
}

// Nothing would extend such a lock, or end its context.
func TestGrantThatCloseOvertakesIsLost(t *testing.T) {
	closeAtGrant := func(h *harness) *Client {
		return h.dial(WithObserver(func(e Event) {
			if e.Kind == EventGranted {
				h.client.Close() // not allowed in an observer, but this event comes from the caller's goroutine
			}
		}))
	}
	inBubble(t, 1, func(h *harness) {
		closeAtGrant(h)
		h.tryDo(h.Context(), Failed, "jobs", nil)
	})
	inBubble(t, 1, func(h *harness) {
		closeAtGrant(h)
		h.checkErr(context.Cause(h.acquire("jobs").Context()), ErrNotHeld, ErrClosed)
	})
	inBubble(t, 1, func(h *harness) {
		locks, err := closeAtGrant(h).TryAcquireEach(h.Context(), numberedKeys(3))
		h.checkErr(err, ErrClosed) // nil locks alone would mean that the keys are taken
		if locks != nil {
			h.Errorf("got %v", locks)
		}
	})
}

func TestTryDoLeavesTheWorksOwnReleaseToTheWork(t *testing.T) {
	for name, goesOn := range map[string]time.Duration{"its delay is not cut short": 5 * time.Second, "the expiry is no loss": time.Hour} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.tryDo(h.Context(), Done, "jobs", func(ctx context.Context, l *Lock) error {
					h.stopNode()
					time.Sleep(time.Second)
					h.checkErr(l.ReleaseAfter(ctx, time.Minute), ErrNoActive)
					h.net.SetMode(h.addr(0), fakeserver.Serving)
					time.Sleep(goesOn)
					return nil
				})
				if releases := h.table().History(); len(releases) > 0 && releases[0].How != "expired" {
					h.Errorf("the grant was %s", releases[0].How)
				}
			})
		})
	}
}

// The server's lease ends later than the client's, so it may still hold the key.
func TestTryDoReleasesALockThatExpiredByTheClientsClock(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		other := h.newClient(h.addrs())
		defer other.Close()
		h.tryDo(h.Context(), Lost, "jobs", func(ctx context.Context, l *Lock) error {
			if _, err := other.Extend(ctx, "jobs", l.Token(), time.Hour); err != nil { // like an extension whose response is lost
				h.Error(err)
			}
			h.ignoreRequests(wire.OpExtend)
			<-ctx.Done()
			return nil
		})
		h.checkAllFree()
	})
}

func TestTryDoNamesALossOnce(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		err := h.tryDo(h.Context(), Lost, "jobs", func(ctx context.Context, _ *Lock) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}, WithMaxHold(time.Minute))
		if strings.Count(err.Error(), "lost") != 1 {
			h.Error(err)
		}
	})
}
