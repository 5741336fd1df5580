package client

import (
	"sync/atomic"
	"testing"
	"time"

	"holdfast/wire"
)

// Acquires with the same ticket return several Locks for one grant.

func TestDenialEndsEveryHandle(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		opts := []AcquireOption{WithLease(time.Hour), WithTicket([16]byte{1})}
		first, second := h.acquire("jobs", opts...), h.acquire("jobs", opts...)
		h.nodes[0].CutAll() // so that no push arrives
		h.table().End(first.Token(), "released")
		time.Sleep(10 * time.Second)
		h.checkErr(second.Extend(h.Context(), time.Hour), ErrNotHeld)
		h.checkErr(first.Err(), ErrNotHeld)
	})
}

func TestEveryHandleIsNotifiedOfWaiters(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		var notified atomic.Int32
		opts := []AcquireOption{WithTicket([16]byte{1}), WithoutAutoExtend(), WithContended(func(*Lock, int) { notified.Add(1) })}
		h.acquire("jobs", opts...)
		token := h.acquire("jobs", opts...).Token()
		h.nodes[0].Conns()[0].Send(wire.Reply{Op: wire.OpContended, Key: []byte("jobs"), Token: token, Waiters: 1})
		time.Sleep(time.Second)
		if n := notified.Load(); n != 2 {
			h.Errorf("%d of 2 handles were told", n)
		}
	})
}
