package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAcquireRelease(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		l := h.acquire("jobs", WithLease(10*time.Second))
		if l.Key() != "jobs" || l.Token() == 0 || l.Token() != h.table().Holder("jobs") || l.Err() != nil {
			h.Errorf("key %q, token %d, error %v", l.Key(), l.Token(), l.Err())
		}
		h.release(l)
		h.checkErr(l.Err(), ErrReleased)
		h.checkErr(l.Release(h.Context()), ErrReleased)
		h.checkAllFree("jobs")
	})
}

func TestAcquireWaits(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		first := h.acquire("jobs")
		second := h.startAcquire(context.Background(), "jobs")
		time.Sleep(time.Minute / 4)
		h.release(first)
		synctest.Wait()
		got := <-second
		if got.err != nil || got.lock.Token() <= first.Token() {
			h.Fatalf("token %d after %d, error %v", got.lock.Token(), first.Token(), got.err)
		}
		h.release(got.lock)
		h.checkAllFree("jobs")
	})
}

// The wait has not expired, so the error must not match the context's either.
func TestAcquireRemovedByAnOperator(t *testing.T) {
	const removed = `acquire "jobs": not acquired: an operator removed it from the queue`
	for want, opts := range map[string][]AcquireOption{
		removed:                                {WithWait(20 * time.Second)},
		removed + ", or its ticket was reused": {WithTicket([16]byte{1}), WithoutAutoExtend()},
	} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			h.table().Take("jobs", time.Minute)
			ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
			defer cancel()
			waiting := h.startAcquire(ctx, "jobs", opts...)
			h.table().RemoveWaiter("jobs")
			err := (<-waiting).err
			h.checkErr(err, ErrNotAcquired)
			if err.Error() != want {
				h.Errorf("%q; want %q", err, want)
			}
		})
	}
}
