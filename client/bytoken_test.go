package client

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/clientside/shortening"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestByTokenWithFirstAddressUnresponsive(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.net.SetMode("n1:7620", fakeserver.Unresponsive)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		token, began := h.table().Take("jobs", time.Second), time.Now()
		c, ctx := h.dial(), h.Context()
		if lease, err := c.Extend(ctx, "jobs", token, time.Hour); err != nil || lease != time.Hour {
			h.Errorf("Extend: %v, %v", lease, err)
		}
		h.checkErr(c.Release(ctx, "other", token), ErrNotHeld)
		if err := c.Release(ctx, "jobs", token); err != nil {
			h.Error(err)
		}
		h.checkErr(c.Release(ctx, "jobs", token), ErrNotHeld)
		_, err := c.Extend(ctx, "jobs", token, 0)
		h.checkErr(err, ErrNotHeld)
		h.checkElapsed(began, listCheckTime, 0)
	})
}

func TestByTokenKeepsOwnLockCorrect(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		l := h.acquire("jobs")
		if lease, err := c.Extend(h.Context(), "jobs", l.Token(), time.Hour); err != nil || lease != time.Hour || time.Until(l.Until()) != lease {
			h.Errorf("Extend: %v, %v; %v left", lease, err, time.Until(l.Until()))
		}
		h.checkErr(c.Release(h.Context(), "jobs", l.Token()))
		h.checkErr(l.Err(), ErrReleased)
		h.checkAllFree("jobs")
	})
}

func TestByTokenShortensOnlyForTheRedisProxy(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c, token := h.dial(), h.table().Take("jobs", time.Hour)
		for _, step := range []struct {
			ctx  context.Context
			want time.Duration
		}{{h.Context(), time.Hour}, {shortening.Allow(h.Context()), time.Second}} {
			_, err := c.Extend(step.ctx, "jobs", token, time.Second)
			h.checkErr(err)
			if state, err := c.Holders(h.Context(), "jobs"); err != nil || state.Holders[0].Lease != step.want {
				h.Errorf("%+v, %v; want a lease of %v", state, err, step.want)
			}
		}
	})
}

func TestByTokenSurvivesALostResponse(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		token := h.table().Take("jobs", time.Hour)
		h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(c *fakeserver.Conn, _ *wire.Request) {
			h.table().End(token, "released")
			c.Cut()
		}))
		h.checkErr(h.dial().Release(h.Context(), "jobs", token))
	})
}

func TestByTokenGivesUp(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := h.dial().Extend(ctx, "jobs", 1, 0)
		h.checkErr(err, ErrNoActive, context.DeadlineExceeded)
		h.checkErr(h.client.Release(ctx, "jobs", 1), ErrNoActive)
		h.checkElapsed(began, 6*time.Second, 0)
	})
}

func TestTryAcquireTokenKeepsNoLock(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c, ctx := h.dial(), h.Context()
		for _, opt := range []AcquireOption{WithAutoExtend(), BoundToConnection(), WithContended(func(*Lock, int) {})} {
			if _, err := c.TryAcquireToken(ctx, "jobs", opt); err == nil {
				h.Errorf("%+v was accepted", opt)
			}
		}
		token, err := c.TryAcquireToken(ctx, "jobs")
		if err != nil || c.Status().Held != 0 {
			h.Errorf("%v; %d locks are tracked", err, c.Status().Held)
		}
		_, err = c.TryAcquireToken(ctx, "jobs")
		h.checkErr(err, ErrNotAcquired)
		var seen atomic.Uint32 // each connection has its own goroutine
		h.nodes[0].SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool {
			seen.Or(uint32(r.Options))
			return false
		})
		h.checkErr(c.Decline(ctx, "jobs", token))
		if options := wire.Options(seen.Load()); options != wire.OptionConditional {
			h.Errorf("the release has the options %v", options)
		}
		h.checkAllFree("jobs")
	})
}
