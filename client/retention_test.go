package client

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

// requestData is what a caller keeps in its context, or in a callback.
type requestData [1024]byte

func TestReturnedCallKeepsNothingOfItsCaller(t *testing.T) {
	releaseAfter := func(ctx context.Context, l *Lock) error { return l.ReleaseAfter(ctx, time.Hour) }
	for name, call := range map[string]func(ctx context.Context, h *harness){
		"Do":           func(ctx context.Context, h *harness) { h.checkErr(h.client.Do(ctx, "jobs", workFor(time.Second))) },
		"Lead":         func(ctx context.Context, h *harness) { h.checkErr(h.client.Lead(ctx, "jobs", workFor(time.Second))) },
		"ReleaseAfter": func(ctx context.Context, h *harness) { h.checkErr(h.client.Do(ctx, "jobs", releaseAfter)) },
		"minimum hold": func(ctx context.Context, h *harness) {
			h.tryDo(ctx, Done, "jobs", workFor(time.Second), WithHoldAtLeast(time.Hour))
		},
		"callback": func(ctx context.Context, h *harness) {
			h.release(h.acquire("jobs", WithContended(func(*Lock, int) { runtime.KeepAlive(ctx) })))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				earlier := h.acquire("earlier", WithLease(5*time.Second))
				later := h.acquire("later", WithLease(time.Minute))
				data := new(requestData)
				ref := weak.Make(data)
				call(context.WithValue(h.Context(), requestData{}, data), h)
				synctest.Wait()
				runtime.GC()
				if ref.Value() != nil {
					h.Error("the caller's context is still reachable")
				}
				for _, l := range []*Lock{earlier, later} { // their alarms must still fire
					<-l.Context().Done()
					h.checkElapsed(l.Until(), 0, 0)
				}
			})
		})
	}
}
