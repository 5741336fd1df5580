package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
)

// refusedInBlock reports whether inner, called in a block on "k", fails because it would wait for itself.
func (h *harness) refusedInBlock(inner func(ctx context.Context, outer *Lock) error, opts ...AcquireOption) (refused bool) {
	ctx, cancel := context.WithTimeout(h.Context(), time.Hour) // a deadline of the block is no limit for the inner wait
	defer cancel()
	result := make(chan error, 1)
	h.checkErr(h.client.Do(ctx, "k", func(ctx context.Context, l *Lock) error {
		go func() { result <- inner(ctx, l) }()
		time.Sleep(time.Second)
		return nil
	}, opts...))
	return errors.Is(<-result, errWaitsForItself)
}

func TestNestedOptions(t *testing.T) {
	ticket := WithTicket([16]byte{1})
	for name, c := range map[string]struct {
		outer, inner AcquireOption
		refused      bool
	}{
		"exclusive":          {refused: true},
		"a writer in a read": {outer: Shared(), refused: true},
		"a read in a writer": {inner: Shared(), refused: true},
		"another ticket":     {outer: ticket, inner: WithTicket([16]byte{2}), refused: true},
		"two reads":          {outer: Shared(), inner: Shared()},
		"a semaphore":        {outer: WithSlots(2), inner: WithSlots(2)},
		"the same ticket":    {outer: ticket, inner: ticket},
		"a limited wait":     {inner: WithWait(time.Minute)},
	} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			got := h.refusedInBlock(func(ctx context.Context, _ *Lock) error {
				_, err := h.client.Acquire(ctx, "k", c.inner, WithLease(time.Minute))
				return err
			}, c.outer)
			if got != c.refused {
				h.Errorf("%s: refused is %t", name, got)
			}
		})
	}
}

func TestNestedCalls(t *testing.T) {
	for name, c := range map[string]struct {
		inner   func(h *harness, ctx context.Context) error
		refused bool
	}{
		"Do":   {func(h *harness, ctx context.Context) error { return h.client.Do(ctx, "k", workFor(0)) }, true},
		"Lead": {func(h *harness, ctx context.Context) error { return h.client.Lead(ctx, "k", workFor(0)) }, true},
		"below another block": {func(h *harness, ctx context.Context) error {
			_, err := h.client.TryDo(ctx, "between", func(ctx context.Context, _ *Lock) error { return h.client.Do(ctx, "k", workFor(0)) })
			return err
		}, true},
		"all keys": {func(h *harness, ctx context.Context) error {
			_, err := h.client.AcquireAll(ctx, []string{"a", "k"})
			return err
		}, true},
		"another key": {func(h *harness, ctx context.Context) error { return h.client.Do(ctx, "a", workFor(0)) }, false},
		"a try": {func(h *harness, ctx context.Context) error {
			_, err := h.client.TryAcquire(ctx, "k")
			return err
		}, false},
		"its own deadline": {func(h *harness, ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return h.client.Do(ctx, "k", workFor(0))
		}, false},
		"another client of the cluster": {func(h *harness, ctx context.Context) error {
			other := h.newClient(h.addrs())
			defer other.Close()
			return other.Do(ctx, "k", workFor(0))
		}, true},
		"another cluster": {func(h *harness, ctx context.Context) error {
			server := fakeserver.New("n1")
			h.net.Add("elsewhere:7620", server)
			defer server.Wait()
			other := h.newClient([]string{"elsewhere"})
			defer other.Close()
			return other.Do(ctx, "k", workFor(0))
		}, false},
	} {
		inBubble(t, 1, func(h *harness) {
			h.enableNodeList("")
			h.dial()
			if got := h.refusedInBlock(func(ctx context.Context, _ *Lock) error { return c.inner(h, ctx) }); got != c.refused {
				h.Errorf("%s: refused is %t", name, got)
			}
		})
	}
}

func TestWorkThatOutlivesItsBlockMayWaitForTheKey(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		var detached context.Context
		var waiting chan acquireOutcome
		h.checkErr(h.client.Do(h.Context(), "k", func(ctx context.Context, _ *Lock) error {
			detached = context.WithoutCancel(ctx)
			waiting = h.startAcquire(detached, "k")
			return nil
		}))
		got := <-waiting
		h.checkErr(got.err)

		ctx, cancel := context.WithCancel(detached) // the block no longer holds the key
		defer cancel()
		waiting = h.startAcquire(ctx, "k")
		waitingToo := h.startAcquire(got.lock.Context(), "k") // a plain acquire is no block
		synctest.Wait()
		if len(waiting)+len(waitingToo) > 0 {
			h.Error("an acquire does not wait")
		}
	})
}
