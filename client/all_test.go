package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/testseed"
	"holdfast/wire"
)

func numberedKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("key %04d", i)
	}
	return keys
}

func (h *harness) acquireAll(keys []string, opts ...AcquireOption) Locks {
	h.Helper()
	locks, err := h.client.AcquireAll(h.Context(), keys, opts...)
	if err != nil {
		h.Fatal(err)
	}
	for i, l := range locks {
		if l.Key() != keys[i] || l.Err() != nil || l.Token() != h.table().Holder(keys[i]) {
			h.Fatalf("%s: lock %+v", keys[i], l)
		}
	}
	return locks
}

func (h *harness) releaseAll(locks Locks) {
	h.Helper()
	if err := locks.Release(h.Context()); err != nil {
		h.Fatal(err)
	}
}

func TestAcquireAllOfFreeKeys(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		keys := numberedKeys(maxBatchSize + 10)
		locks := h.acquireAll(keys, WithLease(10*time.Second))
		if until := locks.Until(); !until.Equal(locks[0].Until()) {
			h.Errorf("until %v, the first lock until %v", until, locks[0].Until())
		}
		h.releaseAll(locks)
		h.releaseAll(locks) // a second release is not an error
		h.checkAllFree(keys...)
		if s := h.client.Status(); s.Held != 0 || s.Counters.Releases != uint64(len(keys)) {
			h.Errorf("%+v", s)
		}
	})
}

func TestAcquireAllArguments(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, bad := range []struct {
			keys []string
			opt  AcquireOption
			want string
		}{
			{[]string{"a", "b", "a"}, AcquireOption{}, `acquire "a": it is among the keys twice`},
			{[]string{"a", ""}, AcquireOption{}, `acquire "": `},
			{[]string{"a", "b"}, WithTicket([16]byte{1}), "acquire 2 keys: WithTicket: "},
			{[]string{"a", "b"}, WithSlots(0), "acquire 2 keys: WithSlots: "},
		} {
			locks, err := h.client.AcquireAll(h.Context(), bad.keys, bad.opt)
			if locks != nil || err == nil || err.Error()[:min(len(err.Error()), len(bad.want))] != bad.want {
				h.Errorf("%q: %v, %v", bad.keys, locks, err)
			}
		}
		if locks := h.acquireAll(nil); len(locks) != 0 {
			h.Error(locks)
		}
	})
}

func TestTryAcquireEach(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("b", time.Hour)
		locks, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b", "c"})
		if err != nil || len(locks) != 3 || locks[0] == nil || locks[1] != nil || locks[2] == nil {
			h.Fatal(locks, err)
		}
		h.releaseAll(locks)
		if busy := h.table().BusyKeys(); !slices.Equal(busy, []string{"b"}) {
			h.Error(busy)
		}
	})
}

// AcquireAll waits for the taken key. Meanwhile it holds only the earlier keys, and extends them
// beyond their lease.
func TestAcquireAllWaits(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		other := h.table().Take("b", time.Hour)
		done := make(chan Locks)
		go func() { done <- h.acquireAll([]string{"d", "c", "b", "a"}, WithLease(3*time.Second)) }()
		time.Sleep(10 * time.Second)
		if busy := h.table().BusyKeys(); !slices.Equal(busy, []string{"a", "b"}) {
			h.Errorf("while it waits for b: %q", busy)
		}
		h.table().End(other, "released")
		locks := <-done
		if left := time.Until(locks.Until()); left < 2*time.Second-time.Millisecond {
			h.Errorf("%v left", left)
		}
		time.Sleep(3 * time.Second) // automatic extension has stopped
		for _, l := range locks {
			var lost *LostError
			if !errors.As(l.Err(), &lost) || lost.Reason != LostExpired {
				h.Errorf("%s: %v", l.Key(), l.Err())
			}
		}
		h.checkAllFree()
	})
}

func TestAcquireAllGivesUp(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("c", time.Hour)
		keys := []string{"a", "b", "c", "d"}
		began := time.Now()
		_, err := h.client.AcquireAll(h.Context(), keys, WithWait(5*time.Second))
		h.checkErr(err, ErrNotAcquired)
		h.checkElapsed(began, 5*time.Second, 100*time.Millisecond)

		ctx, cancel := context.WithCancel(h.Context())
		time.AfterFunc(time.Second, cancel)
		_, err = h.client.AcquireAll(ctx, keys)
		h.checkErr(err, ErrNotAcquired, context.Canceled)
		_, err = h.client.AcquireAll(ctx, keys)
		h.checkErr(err, ErrNotAcquired, context.Canceled)
		time.Sleep(time.Second)
		synctest.Wait()
		if busy := h.table().BusyKeys(); !slices.Equal(busy, []string{"c"}) {
			h.Error(busy)
		}
	})
}

// The context is cancelled before any response arrives. Every key that was granted must be
// released.
func TestAcquireAllCancelled(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 50 * time.Millisecond
		h.dial()
		time.Sleep(time.Second)
		ctx, cancel := context.WithCancel(h.Context())
		time.AfterFunc(75*time.Millisecond, cancel)
		_, err := h.client.AcquireAll(ctx, numberedKeys(100))
		h.checkErr(err, ErrNotAcquired, context.Canceled)
		time.Sleep(time.Second)
		h.checkAllFree()
	})
}

// Acquires that found no node count as not granted.
func TestAcquireAllUpdatesCounters(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.releaseAll(h.acquireAll(numberedKeys(2)))
		h.crash(0)
		synctest.Wait() // otherwise the batch is sent, and retried key by key
		if _, err := h.client.AcquireAll(h.Context(), numberedKeys(3), WithWait(time.Second)); err == nil {
			t.Error("locks of a node that is gone")
		}
		if n := h.client.Status().Counters; n.Acquires != 5 || n.Grants != 2 || n.NotGranted != 3 {
			t.Errorf("%+v", n)
		}
	})
}

// The error names the key that was refused. For a failure of the whole batch it gives the number of
// keys.
func TestAcquireAllErrorNamesRefusedKey(t *testing.T) {
	wantError := func(h *harness, ctx context.Context, want string) {
		h.Helper()
		_, err := h.client.AcquireAll(ctx, []string{"a", "b", "c"}, WithWait(time.Second))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			h.Errorf("%v, want %s", err, want)
		}
	}
	inBubble(t, 1, func(h *harness) {
		h.dial()
		refuseB := refuseAcquires(wire.CodeNotAllowed, 1)
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool { return string(r.Key) == "b" && refuseB(c, r) })
		wantError(h, h.Context(), `acquire "b": server error`)

		ended, cancel := context.WithCancel(h.Context())
		cancel()
		wantError(h, ended, "acquire 3 keys: not acquired: context canceled")

		h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(*fakeserver.Conn, *wire.Request) { h.crash(0) }))
		wantError(h, h.Context(), "acquire 3 keys: no active node") // each key was retried individually
		wantError(h, h.Context(), "acquire 3 keys: no active node")
	})
}

// Close does not wait indefinitely for a node that does not respond.
func TestAcquireAllClosed(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.nodes[0].SetHook(func(_ *fakeserver.Conn, r *wire.Request) bool { return true })
		done := make(chan error)
		go func() {
			_, err := h.client.AcquireAll(h.Context(), numberedKeys(3))
			done <- err
		}()
		synctest.Wait()
		began := time.Now()
		h.client.Close()
		h.checkElapsed(began, 0, cleanupWait)
		h.checkErr(<-done, ErrClosed)
	})
}

// The connection dies silently. The releases are repeated on the other one, where "not held" then
// counts as success.
func TestBatchReleaseRetriesWithoutResponse(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		locks := h.acquireAll(numberedKeys(5))
		h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(c *fakeserver.Conn, r *wire.Request) {
			c.Answer(r)
			c.Mute()
		}))
		began := time.Now()
		h.releaseAll(locks)
		h.checkElapsed(began, tryTimeout, time.Second)
		h.checkAllFree()
	})
}

// Many callers want overlapping sets of keys in random order. All succeed, and no key has two
// holders.
func TestAcquireAllOverlappingSetsDoNotDeadlock(t *testing.T) {
	seed := testseed.Value(t)
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = time.Millisecond
		h.dial()
		rnd := rand.New(rand.NewPCG(seed, 0))
		var mu sync.Mutex
		holders := map[string]int{}
		var wg sync.WaitGroup
		for range 20 {
			sets := make([][]string, 10)
			for i := range sets {
				for _, k := range rnd.Perm(12)[:1+rnd.IntN(8)] {
					sets[i] = append(sets[i], fmt.Sprintf("key %d", k))
				}
			}
			wg.Go(func() {
				for _, keys := range sets {
					h.holdAndCheckExclusive(keys, &mu, holders)
				}
			})
		}
		wg.Wait()
		h.checkAllFree()
	})
}

// holdAndCheckExclusive acquires keys, holds them briefly, and fails if holders shows a second
// holder.
func (h *harness) holdAndCheckExclusive(keys []string, mu *sync.Mutex, holders map[string]int) {
	count := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		for _, key := range keys {
			if holders[key] += n; holders[key] > 1 {
				h.Errorf("%s: %d holders", key, holders[key])
			}
		}
	}
	locks, err := h.client.AcquireAll(h.Context(), keys, WithWait(time.Hour))
	if err != nil {
		h.Error(err)
		return
	}
	count(1)
	time.Sleep(10 * time.Millisecond)
	count(-1)
	if err := locks.Release(h.Context()); err != nil {
		h.Error(err)
	}
}

// The active node crashes during the acquires, and the next one during the releases. The caller
// sees no error.
func TestAcquireAllFailover(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		keys := numberedKeys(50)
		fail := func(op wire.Op, from, to int) {
			h.nodes[from].SetHook(onFirstRequest(op, func(c *fakeserver.Conn, r *wire.Request) {
				h.crash(from)
				h.promote(to)
			}))
		}
		fail(wire.OpAcquire, 0, 1)
		locks := h.acquireAll(keys)
		h.restart(0, time.Second)
		fail(wire.OpRelease, 1, 0)
		h.releaseAll(locks)
		h.checkAllFree()
	})
}

// The connection ends before the batch is sent. Each acquire must still have its own ticket:
// without one it could not be repeated, and with a stale one it could get another acquire's lock.
func TestUnsentBatchAcquiresHaveOwnTickets(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		n := h.client.pickConn()
		n.close(errDropped)
		keys := numberedKeys(5)
		a := acquisition{c: h.client, spec: acquireSpec{flags: wire.FlagTry}, retry: h.client.newRetry(h.Context())}
		try := acquireBatch{acquisition: a, keys: keys, locks: make(Locks, len(keys))}
		try.send(n)
		tickets := map[wire.Ticket]bool{{}: true}
		for i, cl := range try.group.calls {
			if tickets[cl.ticket] || cl.id != 0 {
				t.Errorf("%s: sent as %d, ticket %x", keys[i], cl.id, cl.ticket)
			}
			tickets[cl.ticket] = true
		}
		if err := try.handleResults(); err != nil || slices.Contains(try.locks, nil) {
			t.Error(try.locks, err)
		}
		h.releaseAll(try.locks)
	})
}

// dropFirstRequest ignores the first request for key, and closes its connection after delay. The
// retry of an acquire gets a fresh lease.
func (h *harness) dropFirstRequest(key string, delay time.Duration) {
	dropped := false
	h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		if string(r.Key) != key || dropped {
			return false
		}
		dropped = true
		time.AfterFunc(delay, c.Cut)
		return true
	})
}

// The first key's lease expires while the response for the second is pending.
func TestBatchReturnsNoExpiredLock(t *testing.T) {
	for name, acquire := range map[string]func(c *Client, ctx context.Context, keys []string, opts ...AcquireOption) (Locks, error){
		"AcquireAll": (*Client).AcquireAll, "TryAcquireEach": (*Client).TryAcquireEach,
	} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			h.dropFirstRequest("b", 500*time.Millisecond)
			ls, err := acquire(h.client, h.Context(), []string{"a", "b"}, WithLease(400*time.Millisecond))
			h.checkErr(err)
			for i, l := range ls {
				if l != nil && l.Err() != nil || l == nil && (i == 1 || name == "AcquireAll") {
					h.Errorf("%s: lock %d is missing or has ended", name, i)
				}
			}
		})
	}
}

// Close ends the first key's lock. The second key's lease has expired by then.
func TestClosedBatchFailsDespiteAnotherLoss(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithObserver(func(e Event) {
			if e.Kind == EventGranted && e.Key == "a" {
				h.client.Close() // not allowed in an observer, but Close does not wait for this goroutine
			}
		}))
		h.dropFirstRequest("a", 500*time.Millisecond)
		ls, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b"}, WithLease(400*time.Millisecond))
		if want := "acquire 2 keys: client closed"; ls != nil || err == nil || err.Error() != want {
			h.Errorf("got %v and %v, want %q", ls, err, want)
		}
	})
}

// The call ends while Close has ended only one of its three locks.
func TestClosedBatchReleasesItsOtherLocks(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		lost, resume := make(chan string, 3), make(chan struct{})
		defer close(resume)
		h.dial(WithObserver(func(e Event) {
			switch {
			case e.Kind == EventGranted && e.Key == "c":
				go h.client.Close()
				synctest.Wait()
			case e.Kind == EventLost:
				lost <- e.Key
				<-resume
			}
		}))
		_, err := h.client.TryAcquireEach(h.Context(), []string{"a", "b", "c"})
		h.checkErr(err, ErrClosed)
		if held := h.client.Status().Held; held != 0 {
			h.Errorf("%d locks are held", held)
		}
		if busy, want := h.table().BusyKeys(), []string{<-lost}; !slices.Equal(busy, want) {
			h.Errorf("not free: %q, want only %q", busy, want)
		}
	})
}

func TestFailedBatchHasReleasedItsKeys(t *testing.T) {
	const latency = 10 * time.Millisecond
	keys := []string{"a", "b", "c"}
	within := func(h *harness, d time.Duration) context.Context {
		ctx, cancel := context.WithCancel(h.Context())
		time.AfterFunc(d, cancel)
		return ctx
	}
	for name, call := range map[string]func(h *harness) (Locks, error){
		"wait over": func(h *harness) (Locks, error) { return h.client.AcquireAll(h.Context(), keys, WithWait(time.Second)) },
		"cancelled": func(h *harness) (Locks, error) { return h.client.AcquireAll(within(h, time.Second), keys) },
		"cancelled before the grants arrive": func(h *harness) (Locks, error) {
			return h.client.TryAcquireEach(within(h, latency*3/2), keys)
		},
		"refused": func(h *harness) (Locks, error) {
			h.nodes[0].SetHook(refuseAcquires(wire.CodeNotAllowed, 1))
			return h.client.TryAcquireEach(h.Context(), keys)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.nodes[0].Latency = latency
				h.table().Take("b", time.Hour)
				if err := h.dial().Ready(h.Context()); err != nil {
					h.Fatal(err)
				}
				began := time.Now()
				if _, err := call(h); err == nil {
					h.Fatal("granted")
				}
				if busy := h.table().BusyKeys(); !slices.Equal(busy, []string{"b"}) {
					h.Errorf("held after the call: %q", busy)
				}
				h.checkElapsed(began, 0, time.Second+10*latency)
			})
		})
	}
}

func TestFailedBatchWaitsBrieflyForASilentNode(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.table().Take("c", time.Hour)
		ctx, cancel := context.WithCancel(h.Context())
		time.AfterFunc(100*time.Millisecond, func() {
			h.nodes[0].Vanish()
			cancel()
		})
		began := time.Now()
		_, err := h.dial().AcquireAll(ctx, []string{"a", "b", "c"})
		h.checkErr(err, ErrNotAcquired, context.Canceled)
		h.checkElapsed(began, 0, 1100*time.Millisecond)
	})
}

func TestFailedBatchDoesNotWaitForLaterCleanups(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 10 * time.Millisecond
		h.table().Take("b", time.Hour)
		h.dial()
		var others sync.WaitGroup
		for i := range 400 { // cancelled one after another
			others.Go(func() {
				ctx, cancel := context.WithCancel(h.Context())
				time.AfterFunc(time.Duration(i)*5*time.Millisecond, cancel)
				h.client.Acquire(ctx, "b")
			})
		}
		began := time.Now()
		_, err := h.client.AcquireAll(h.Context(), []string{"a", "b"}, WithWait(100*time.Millisecond))
		h.checkErr(err, ErrNotAcquired)
		h.checkElapsed(began, 100*time.Millisecond, 150*time.Millisecond)
		others.Wait()
	})
}
