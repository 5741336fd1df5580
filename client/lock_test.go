package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// reports holds what a client has passed to its logger, as warnings, and to its observer.
type reports struct {
	h        *harness
	mu       sync.Mutex
	warnings bytes.Buffer
	events   []Event
}

// dialReporting is dial for a client whose reports are recorded, and which sends no periodic pings.
func (h *harness) dialReporting() *reports {
	r := &reports{h: h}
	log := slog.New(slog.NewTextHandler(lockedWriter{&r.mu, &r.warnings}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	h.dial(WithPing(time.Hour, time.Hour), WithLogger(log), WithObserver(func(e Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, e)
	}))
	return r
}

// acquireWithoutPing is acquire without the ping that normally follows it within a second.
func (h *harness) acquireWithoutPing(key string, opts ...AcquireOption) *Lock {
	h.Helper()
	l := h.acquire(key, opts...)
	for _, n := range h.client.connsToActive() {
		n.mu.Lock()
		n.pingEvery = h.client.cfg.pingEvery
		n.mu.Unlock()
	}
	return l
}

// checkWarnings fails unless the warnings about locks contain the strings in want, one each.
func (r *reports) checkWarnings(want ...string) {
	r.h.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	got := slices.DeleteFunc(slices.Collect(strings.Lines(r.warnings.String())), func(line string) bool { return !strings.Contains(line, " key=") })
	if !slices.EqualFunc(got, want, strings.Contains) {
		r.h.Errorf("warnings %q, want %q", got, want)
	}
}

// checkEvents fails unless the events about locks are exactly want.
func (r *reports) checkEvents(want ...Event) {
	r.h.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := slices.DeleteFunc(slices.Clone(r.events), func(e Event) bool { return e.Key == "" }); !slices.Equal(got, want) {
		r.h.Errorf("events %v, want %v", got, want)
	}
}

func lockEvent(kind EventKind, l *Lock) Event {
	e := Event{Kind: kind, Key: l.Key(), Token: l.Token()}
	if kind == EventLost {
		e.Err = l.Err()
	}
	return e
}

// checkSentAt fails unless n1 has read requests with that op at exactly these milliseconds after
// began.
func (h *harness) checkSentAt(op wire.Op, began time.Time, wantMS ...int64) {
	h.Helper()
	synctest.Wait()
	var got []int64
	for _, r := range h.nodes[0].Requests(op) {
		if !r.At.Before(began) {
			got = append(got, r.At.Sub(began).Milliseconds())
		}
	}
	if !slices.Equal(got, wantMS) {
		h.Errorf("%v: sent at %v ms, want %v", op, got, wantMS)
	}
}

// ignoreRequests makes n1 drop all requests with these ops.
func (h *harness) ignoreRequests(ops ...wire.Op) {
	h.nodes[0].SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool { return slices.Contains(ops, r.Op) })
}

// replyToAll makes n1 send reply to all requests with that op.
func (h *harness) replyToAll(op wire.Op, reply wire.Reply) {
	h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op == op {
			c.Reply(r, reply)
		}
		return r.Op == op
	})
}

func errorReply(code wire.Code) wire.Reply {
	return wire.Reply{Status: wire.StatusError, Code: code, Message: []byte("no")}
}

// closedConn returns a connection that has ended.
func (h *harness) closedConn() *conn {
	n := h.client.pickConn()
	n.close(errors.New("closed by the test"))
	synctest.Wait()
	return n
}

// blockSendQueue keeps q from running later jobs until unblock is called.
func blockSendQueue(q *sendQueue) (unblock func()) {
	gate := make(chan struct{})
	q.submit(func() { <-gate })
	synctest.Wait()
	return func() {
		close(gate)
		synctest.Wait()
	}
}

// isAlarmSet reports whether the client's scheduler will fire a.
func (h *harness) isAlarmSet(a *alarm) bool {
	synctest.Wait()
	h.client.registry.mu.Lock()
	defer h.client.registry.mu.Unlock()
	return a.pos != 0 && !a.cancelled
}

// A loss is counted, logged and observed once. The grant is released only if the server may keep it
// for long.
func TestLossIsReportedOnce(t *testing.T) {
	bound := []AcquireOption{BoundToConnection(), WithLease(time.Hour)}
	for name, tc := range map[string]struct {
		options  []AcquireOption
		cause    func(h *harness, l *Lock)
		reason   Reason
		releases int
	}{
		"expiry": {[]AcquireOption{WithoutAutoExtend()}, func(*harness, *Lock) {}, LostExpired, 0},
		"expiry before the maximum hold": {
			[]AcquireOption{WithAutoExtend(), WithMaxHold(time.Hour)},
			func(h *harness, _ *Lock) { h.ignoreRequests(wire.OpExtend) }, LostExpired, 0,
		},
		"maximum hold": {[]AcquireOption{WithAutoExtend(), WithMaxHold(time.Second)}, func(*harness, *Lock) {}, LostMaxHold, 0},
		"operator":     {nil, func(h *harness, l *Lock) { h.table().End(l.Token(), "forced") }, LostForced, 0},
		"denial": {nil, func(h *harness, l *Lock) {
			h.table().End(l.Token(), "released")
			h.checkErr(l.Extend(h.Context(), time.Hour), ErrNotHeld)
		}, LostDenied, 0},
		"connection, noticed by the alarm": {bound, func(h *harness, _ *Lock) { h.ignoreRequests(wire.OpPing, wire.OpAcquire) }, LostConnection, 1},
		"connection, noticed by Err": {bound, func(h *harness, l *Lock) {
			h.stallScheduler(&h.client.boundLockScheduler)
			h.ignoreRequests(wire.OpAcquire)
			h.nodes[0].CutAll()
			time.Sleep(bindingWindow - 1)
			h.checkErr(l.Err())
			time.Sleep(time.Nanosecond)
			h.checkErr(l.Err(), ErrNotHeld)
		}, LostConnection, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.nodes[0].Features |= wire.FeatureLossless // nothing is replayed
				r := h.dialReporting()
				l := h.acquire("jobs", tc.options...)
				tc.cause(h, l)
				time.Sleep(time.Minute)
				l.expire() // as a push that crosses the loss would
				if l.lose(LostClosed) {
					h.Error("the lock was lost twice")
				}
				r.checkWarnings(fmt.Sprintf(`msg="lock lost" key=jobs token=%d reason=%q`, l.Token(), tc.reason))
				r.checkEvents(lockEvent(EventGranted, l), lockEvent(EventLost, l))
				if s, n := h.client.Status(), len(h.nodes[0].Requests(wire.OpRelease)); s.Counters.Lost != 1 || s.Held != 0 || n != tc.releases {
					h.Errorf("%d lost, %d held, %d releases; want 1, 0 and %d", s.Counters.Lost, s.Held, n, tc.releases)
				}
				h.checkLost(l, tc.reason)
			})
		})
	}
}

// The first end of a lock is final, and there is one context whenever it is requested.
func TestReleasedLockStaysReleased(t *testing.T) {
	for _, early := range []bool{true, false} {
		inBubble(t, 1, func(h *harness) {
			r := h.dialReporting()
			l := h.acquire("jobs")
			if early && (l.Context().Err() != nil || l.Context().Done() == nil) {
				h.Error("the context of a held lock has ended, or cannot end")
			}
			h.release(l)
			ctx := l.Context()
			if l.lose(LostForced) || h.client.Status().Counters.Lost != 0 {
				h.Error("a released lock was lost")
			}
			time.Sleep(time.Minute)
			if l.Err() != ErrReleased || context.Cause(ctx) != ErrReleased || l.Context() != ctx {
				h.Errorf("Err() is %v, and the context's cause %v", l.Err(), context.Cause(ctx))
			}
			r.checkWarnings()
			r.checkEvents(lockEvent(EventGranted, l), lockEvent(EventReleased, l))
		})
	}
}

func TestGrantThatArrivesTooLateIsReleased(t *testing.T) {
	for reason, options := range map[Reason][]AcquireOption{
		LostExpired:    {WithLease(bindingWindow)},
		LostConnection: {WithLease(time.Hour), BoundToConnection()},
	} {
		inBubble(t, 1, func(h *harness) {
			r := h.dialReporting()
			h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
				if r.Op == wire.OpAcquire {
					time.AfterFunc(bindingWindow, func() { c.Reply(r, wire.Reply{Status: wire.StatusGranted, Token: 7, LeaseMS: r.LeaseMS}) })
				}
				return r.Op == wire.OpAcquire || r.Op == wire.OpPing
			})
			_, err := h.client.TryAcquire(h.Context(), "jobs", options...)
			if want := fmt.Sprintf(`acquire "jobs": not acquired: lock "jobs" (token 7) lost: %v: before the grant arrived`, reason); fmt.Sprint(err) != want {
				h.Errorf("error %v, want %s", err, want)
			}
			r.checkEvents()
			if got := h.nodes[0].Requests(wire.OpRelease); len(got) != 1 || got[0].Token != 7 {
				h.Errorf("%v: releases %v", reason, got)
			}
		})
	}
}

// The observer runs before the lock is registered, so the end of the connection does not find it.
func TestLockIsReattachedIfItsConnectionEndedBeforeRegistration(t *testing.T) {
	bound := []AcquireOption{BoundToConnection()}
	for _, tc := range []struct {
		options  []AcquireOption
		cut      bool
		acquires int
	}{{bound, true, 2}, {bound, false, 1}, {nil, true, 1}} {
		inBubble(t, 1, func(h *harness) {
			h.dial(WithObserver(func(e Event) {
				if e.Kind == EventGranted && tc.cut {
					h.nodes[0].CutAll()
					time.Sleep(time.Millisecond)
				}
			}))
			l := h.acquire("jobs", tc.options...)
			time.Sleep(10 * time.Second)
			if n := len(h.nodes[0].Requests(wire.OpAcquire)); n != tc.acquires || l.Err() != nil {
				h.Errorf("%+v: %d acquires; %v", tc, n, l.Err())
			}
		})
	}
}

func TestSlotNumbers(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		if slot, ok := h.acquire("mutex").Slot(); slot != 0 || ok {
			h.Errorf("a mutex has slot %d, %v", slot, ok)
		}
		for want := range 3 {
			if slot, ok := h.acquire("jobs", WithSlots(3)).Slot(); slot != want || !ok {
				h.Errorf("slot %d, %v; want %d", slot, ok, want)
			}
		}
	})
}
