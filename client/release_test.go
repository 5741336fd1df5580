package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestReleaseSucceedsAfterLostResponse(t *testing.T) {
	for name, lose := range map[string]func(c *fakeserver.Conn, r *wire.Request){
		"cut after the release": func(c *fakeserver.Conn, r *wire.Request) {
			c.Mute()
			c.Answer(r)
			c.Cut()
		},
		"cut before the release":   func(c *fakeserver.Conn, r *wire.Request) { c.Cut() },
		"never answered, not done": func(c *fakeserver.Conn, r *wire.Request) {},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				l := h.acquire("jobs")
				h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, lose))
				began := time.Now()
				h.release(l)
				h.checkElapsed(began, delayAfterDrop, tryTimeout+200*time.Millisecond)
				h.checkErr(l.Release(h.Context()), ErrReleased)
				h.checkAllFree("jobs")
			})
		})
	}
}

func TestReleaseReportsNotHeldOnFirstTry(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.table().End(l.Token(), "released") // without a push
		err := l.Release(h.Context())
		h.checkErr(err, ErrNotHeld)
		var lost *LostError
		if !errors.As(err, &lost) || lost.Reason != LostDenied || lost.Key != "jobs" || lost.Token != l.Token() {
			h.Errorf("%#v", lost)
		}
		if n := len(h.nodes[0].Requests(wire.OpRelease)); n != 1 {
			h.Errorf("%d releases were sent", n)
		}
		h.checkErr(l.Release(h.Context()), ErrReleased)
	})
}

// A redirected release was not executed, so a later "not held" is a real error.
func TestReleaseReportsNotHeldAfterRedirect(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.table().End(l.Token(), "released")
		h.nodes[0].SetRole(wire.RoleStandby, "n2:7620", "n2")
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.checkErr(l.Release(h.Context()), ErrNotHeld)
	})
}

// Nothing is sent during an outage, so a later "not held" is a real error too.
func TestReleaseReportsNotHeldAfterOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithReconnect(time.Second))
		l := h.acquire("jobs", WithLease(time.Minute))
		h.startOutage(3 * time.Second)
		h.table().End(l.Token(), "released")
		h.checkErr(l.Release(h.Context()), ErrNotHeld)
	})
}

func TestReleaseIgnoresCancelledContext(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		ctx, cancel := context.WithCancel(h.Context())
		l, err := h.client.Acquire(ctx, "jobs")
		if err != nil {
			h.Fatal(err)
		}
		cancel()
		if err := l.Release(ctx); err != nil {
			h.Error(err)
		}
		h.checkAllFree("jobs")
	})
}

func TestReleaseSurvivesShortOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithReconnect(time.Second))
		l := h.acquire("jobs", WithLease(time.Minute))
		h.startOutage(3 * time.Second)
		h.release(l)
		h.checkAllFree("jobs")
	})
}

// startOutage makes n1 unreachable for the next d.
func (h *harness) startOutage(d time.Duration) {
	h.net.SetMode("n1:7620", fakeserver.Refusing)
	h.nodes[0].CutAll()
	synctest.Wait()
	time.AfterFunc(d, func() { h.net.SetMode("n1:7620", fakeserver.Serving) })
}

func TestReleaseCanBeRepeatedAfterLongOutage(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs", WithLease(time.Minute))
		h.startOutage(8 * time.Second)
		began := time.Now()
		h.checkErr(l.Release(h.Context()), ErrNoActive)
		h.checkElapsed(began, 5*time.Second, 100*time.Millisecond)
		h.checkErr(l.Err(), ErrReleased)

		time.Sleep(8 * time.Second)
		h.release(l) // a failed Release can be repeated
		h.checkErr(l.Release(h.Context()), ErrReleased)
		h.release(h.acquire("jobs"))
		h.checkAllFree("jobs")
		if n := h.client.Status().Held; n != 0 {
			h.Errorf("%d held", n)
		}
	})
}

// One connection drops all requests silently. The release moves to the other after a second.
func TestReleaseLeavesSilentConnection(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		hole := -1
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if hole < 0 && r.Op == wire.OpRelease {
				hole = c.Index
			}
			return c.Index == hole
		})
		began := time.Now()
		h.release(l)
		h.checkElapsed(began, tryTimeout, 100*time.Millisecond)
		h.checkAllFree("jobs")
	})
}

func TestReleaseReportsServerErrors(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeNotAllowed, wire.CodeBadArgument, wire.CodeMismatch, wire.CodeInternal} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			l := h.acquire("jobs")
			h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(c *fakeserver.Conn, r *wire.Request) {
				c.Reply(r, wire.Reply{Status: wire.StatusError, Code: code, Message: []byte("so there")})
			}))
			var se *ServerError
			if err := l.Release(h.Context()); !errors.As(err, &se) || se.Code != code || se.Message != "so there" {
				h.Errorf("error %v", err)
			}
			h.release(l)
		})
	}
}

func TestReleaseRetriesBusyServer(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		n := 0
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op != wire.OpRelease || n == 3 {
				return false
			}
			n++
			c.Reply(r, wire.Reply{Status: wire.StatusError, Code: wire.CodeLimit, Message: []byte("too many")})
			return true
		})
		began := time.Now()
		h.release(l)
		h.checkElapsed(began, 600*time.Millisecond, time.Millisecond)
	})
}

// WithReleaseRetry overrides the defaults that the tests above rely on.
func TestWithReleaseRetry(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithReleaseRetry(time.Second, 50*time.Millisecond))
		l := h.acquire("jobs")
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op == wire.OpRelease {
				c.Reply(r, wire.Reply{Status: wire.StatusError, Code: wire.CodeUnavailable, Message: []byte("no")})
			}
			return r.Op == wire.OpRelease
		})
		began := time.Now()
		if err := l.Release(h.Context()); err == nil {
			h.Error("released")
		}
		h.checkElapsed(began, time.Second, 50*time.Millisecond)
		if n := len(h.nodes[0].Requests(wire.OpRelease)); n != 20 {
			h.Errorf("%d tries, want 20", n)
		}
	})
}
