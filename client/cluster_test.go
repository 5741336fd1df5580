package client

import (
	"context"
	"fmt"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// This file has the helpers that simulate cluster failures and the workloads that must survive
// them.

// crash closes node i's connections and refuses new ones. The other nodes become standbys that know
// of no active node.
func (h *harness) crash(i int) {
	h.net.SetMode(h.addr(i), fakeserver.Refusing)
	h.nodes[i].CutAll()
	for j, s := range h.nodes {
		if j != i {
			s.SetRole(wire.RoleStandby, "", "")
		}
	}
}

// promote makes node i active, and the others standbys that redirect to it.
func (h *harness) promote(i int) {
	for j, s := range h.nodes {
		if j != i {
			s.SetRole(wire.RoleStandby, h.addr(i), h.nodes[i].Node)
		}
	}
	h.nodes[i].SetRole(wire.RoleActive, "", "")
}

// switchOver moves the active role from one node to another, with redirects.
func (h *harness) switchOver(from, to int) {
	h.promote(to)
	h.nodes[from].Demote(h.addr(to), h.nodes[to].Node)
	synctest.Wait()
}

// partition makes node i drop all traffic without closing its connections.
func (h *harness) partition(i int) {
	h.net.SetMode(h.addr(i), fakeserver.Dropping)
	h.nodes[i].SetHook(func(*fakeserver.Conn, *wire.Request) bool { return true })
}

// failOverFrom waits for the failure-detection timeout, then replaces the partitioned node i with
// node to.
func (h *harness) failOverFrom(i, to int) {
	time.Sleep(time.Second)
	h.nodes[i].Vanish()
	h.promote(to)
}

// restart makes node i unreachable, sleeps for down, and makes it reachable again.
func (h *harness) restart(i int, down time.Duration) {
	h.net.SetMode(h.addr(i), fakeserver.Refusing)
	h.nodes[i].CutAll()
	time.Sleep(down)
	h.net.SetMode(h.addr(i), fakeserver.Serving)
}

func (h *harness) addr(i int) string { return h.nodes[i].Node + ":7620" }

// workload is a set of claims that must survive a failure: a plain, an auto-extended and a bound
// lock, and a queue of waiters.
type workload struct {
	h           *harness
	holders     []*Lock
	queueHolder *Lock // holds the key that the waiters want
	waiters     []chan acquireOutcome
}

func (h *harness) startWorkload() *workload {
	h.Helper()
	c := &workload{h: h, queueHolder: h.acquire("queue", WithLease(time.Hour))}
	c.holders = []*Lock{
		h.acquire("plain", WithLease(time.Hour)),
		h.acquire("auto", WithLease(6*time.Second), WithAutoExtend()),
		h.acquire("bound", WithLease(time.Hour), BoundToConnection()),
	}
	for range 5 {
		c.waiters = append(c.waiters, h.startAcquire(context.Background(), "queue"))
	}
	return c
}

// check extends and releases the held locks, and verifies that the waiters are granted in order.
func (w *workload) check() {
	w.h.Helper()
	for _, l := range w.holders {
		if err := l.Extend(w.h.Context(), time.Minute); err != nil {
			w.h.Errorf("extend: %v", err)
		}
		if err := l.Release(context.Background()); err != nil {
			w.h.Errorf("release: %v", err)
		}
	}
	last := w.queueHolder
	for i := range w.waiters {
		w.h.release(last)
		got := w.h.awaitNextGrant(w.waiters[i:]...)
		if got.err != nil {
			w.h.Fatalf("waiter %d: %v", i, got.err)
		}
		last = got.lock
	}
	w.h.release(last)
	w.h.checkAllFree()
}

// startLockLoop acquires and releases locks continuously, and fails if a cycle takes longer than
// maxCycleTime. It runs until stopLockLoop receives from the returned channel.
func (h *harness) startLockLoop() (cycles chan time.Duration) {
	cycles = make(chan time.Duration)
	go func() {
		defer close(cycles)
		for i := 0; ; i++ {
			began := time.Now()
			l, err := h.client.Acquire(context.Background(), fmt.Sprintf("turn %d", i))
			if err != nil {
				h.Errorf("turn %d: %v", i, err)
				return
			}
			if err := l.Release(context.Background()); err != nil {
				h.Errorf("turn %d: %v", i, err)
				return
			}
			select {
			case cycles <- time.Since(began):
				return
			case <-time.After(10*time.Millisecond - time.Since(began)%(10*time.Millisecond)):
			}
			if d := time.Since(began); d > maxCycleTime {
				h.Errorf("turn %d took %v", i, d)
			}
		}
	}()
	synctest.Wait()
	return cycles
}

// maxCycleTime is how long a switchover to a just-restarted node may delay a client: the redial
// interval plus a margin.
const maxCycleTime = 600 * time.Millisecond

func (h *harness) stopLockLoop(cycles chan time.Duration) {
	h.Helper()
	if _, ok := <-cycles; !ok {
		h.Error("the turns ended early")
	}
}
