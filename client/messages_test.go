package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func (h *harness) checkSuffix(err error, want string) {
	h.Helper()
	if err == nil || !strings.HasSuffix(err.Error(), want) {
		h.Errorf("got %v, want an error that ends in %q", err, want)
	}
}

func TestErrorNamesTheHolder(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		h.acquire("named", WithLockOwner(`a "b"`))
		h.table().Take("unnamed", time.Hour)
		for _, tc := range []struct{ key, holder string }{{"named", ` (holder: "a \"b\"")`}, {"unnamed", ""}} {
			_, err := c.TryAcquire(h.Context(), tc.key)
			h.checkSuffix(err, "taken"+tc.holder)
			_, err = c.TryAcquireToken(h.Context(), tc.key)
			h.checkSuffix(err, "taken"+tc.holder)
			_, err = c.Acquire(h.Context(), tc.key, WithWait(time.Second))
			h.checkSuffix(err, "not granted within 1s"+tc.holder)
			h.checkErr(err, ErrNotAcquired)
		}
	})
}

func TestOutageHasTheLatestReason(t *testing.T) {
	for name, nodes := range map[string]int{"two connections to the node": 1, "a discovered node": 2} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nodes, func(h *harness) {
				h.client = h.newClient(h.addrs()[nodes-1:])
				h.acquire("first")
				synctest.Wait()
				for _, c := range h.nodes[0].Conns() {
					c.Send(wire.Reply{Op: wire.OpMoved, Detail: []byte("pushed")})
				}
				synctest.Wait()
				h.checkSuffix(h.client.noActiveErr(), "n1:7620: pushed")
				for _, reason := range []string{"no quorum", "a full disk", ""} {
					time.Sleep(time.Second)
					h.replyToAll(wire.OpRelease, wire.Reply{Status: wire.StatusMoved, Detail: []byte(reason)})
					want := "n1:7620: " + reason
					if reason == "" {
						want = h.addr(nodes-1) + ": a standby"
					}
					h.checkSuffix(h.client.Release(h.Context(), "jobs", 1), want)
				}
			})
		})
	}
}

func TestSilenceIsAnOutageOnlyAtTheEndOfTheWait(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		h.ignoreRequests(wire.OpAcquire)
		_, err := c.Acquire(h.Context(), "jobs", WithWait(time.Second))
		h.checkSuffix(err, "n1:7620: no response")
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		_, err = c.Acquire(ctx, "jobs")
		h.checkErr(err, ErrNotAcquired, context.DeadlineExceeded)
		waiting := h.startAcquire(h.Context(), "jobs", WithWait(time.Hour))
		c.Close()
		h.checkErr((<-waiting).err, ErrClosed)
	})
}

func TestOnlyTheLastRefusalExplainsAFailure(t *testing.T) {
	refusal, moved := errorReply(wire.CodeUnavailable), wire.Reply{Status: wire.StatusMoved}
	for name, tc := range map[string]struct {
		acquire func(*Client, context.Context, string, ...AcquireOption) (*Lock, error)
		replies []wire.Reply // the next request stays unanswered
		want    bool
	}{
		"a try":                       {(*Client).TryAcquire, []wire.Reply{moved, refusal}, true},
		"a try that was redirected":   {(*Client).TryAcquire, []wire.Reply{refusal, moved}, false},
		"a wait, which may be queued": {(*Client).Acquire, []wire.Reply{refusal}, false},
	} {
		inBubble(t, 1, func(h *harness) {
			c := h.dial()
			h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
				if r.Op == wire.OpAcquire && len(tc.replies) > 0 {
					c.Reply(r, tc.replies[0])
					tc.replies = tc.replies[1:]
				}
				return r.Op == wire.OpAcquire
			})
			ctx, cancel := context.WithTimeout(h.Context(), 900*time.Millisecond)
			defer cancel()
			_, err := tc.acquire(c, ctx, "jobs")
			if _, refused := errors.AsType[*ServerError](err); refused != tc.want || errors.Is(err, ErrNotAcquired) == tc.want {
				h.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestWaitThatEndsBetweenTriesKeepsTheRefusal(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		a := acquisition{c: c, key: "jobs", wasSent: true, waitDeadline: c.clock.now()}
		refusal := &ServerError{Code: wire.CodeUnavailable}
		a.recordTry(&result{status: wire.StatusError, err: refusal})
		if _, err := a.try(c.pickConn(), a.waitDeadline.add(time.Second)); err != refusal {
			h.Errorf("got %v, want the refusal", err)
		}
	})
}

// No node has said that the key is taken.
func TestWaitThatEndsBetweenTriesIsAnOutage(t *testing.T) {
	for name, prepare := range map[string]func(h *harness){
		"dropped": func(h *harness) {
			h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, _ *wire.Request) { c.Cut() }))
		},
		"redirected": func(h *harness) { h.replyToAll(wire.OpAcquire, wire.Reply{Status: wire.StatusMoved}) },
		"not sent":   func(h *harness) { h.nodes[0].CutAll() },
	} {
		inBubble(t, 1, func(h *harness) {
			c := h.dial()
			n := c.pickConn()
			prepare(h)
			synctest.Wait()
			a := acquisition{c: c, key: "jobs", spec: acquireSpec{wait: time.Second}, retry: c.newRetry(h.Context())}
			a.begin()
			if res, err := a.try(n, c.clock.now()); err != nil || res.isFinal() {
				h.Fatalf("%s: the first try gave %+v, %v", name, res, err)
			}
			if _, err := a.try(n, a.waitDeadline); !errors.Is(err, ErrNoActive) {
				h.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestWaitThroughOutagesSendsOneRequestHoweverLate(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		a := acquisition{c: c, key: "jobs", spec: acquireSpec{wait: time.Second, throughOutages: true}, retry: c.newRetry(h.Context())}
		a.begin()
		a.tried = true // on a connection that had ended
		time.Sleep(time.Second)
		if _, err := a.run(); err != nil {
			h.Error(err)
		}
	})
}

func TestEachUnavailableTryIsAnEvent(t *testing.T) {
	for code, want := range map[wire.Code]int{wire.CodeUnavailable: 2, wire.CodeLimit: 0} {
		inBubble(t, 1, func(h *harness) {
			events := make(chan Event, 10)
			h.dial(WithObserver(func(e Event) {
				if e.Kind == EventUnavailable {
					events <- e
				}
			}))
			h.nodes[0].SetHook(refuseAcquires(code, 2))
			h.client.TryAcquire(h.Context(), "jobs")
			synctest.Wait()
			if len(events) != want {
				h.Fatalf("%v: %d events, want %d", code, len(events), want)
			}
			for range want {
				e := <-events
				if se, ok := e.Err.(*ServerError); !ok || se.Code != code || e.Key != "jobs" || e.Kind.String() != "unavailable" {
					h.Errorf("event %+v", e)
				}
			}
		})
	}
}
