package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// onFirstRequest returns a hook that passes the first request with that op to do instead of
// answering it.
func onFirstRequest(op wire.Op, do func(c *fakeserver.Conn, r *wire.Request)) func(c *fakeserver.Conn, r *wire.Request) bool {
	done := false
	return func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op != op || done {
			return false
		}
		done = true
		do(c, r)
		return true
	}
}

// The connection is cut at each stage of an acquire. The same ticket is sent again, marked as a
// repeat, and there is only one grant.
func TestAcquireIsRepeatedAfterDisconnect(t *testing.T) {
	cuts := map[string]func(c *fakeserver.Conn, r *wire.Request){
		"before the node has read it": func(c *fakeserver.Conn, r *wire.Request) { c.Cut() },
		"after the grant, before its reply": func(c *fakeserver.Conn, r *wire.Request) {
			c.Mute()
			c.Answer(r)
			c.Cut()
		},
		"half of the reply is written": func(c *fakeserver.Conn, r *wire.Request) {
			c.Mute()
			c.Answer(r)
			c.WriteRaw(wire.AppendReply(nil, &wire.Reply{Op: 'A', Status: 'A', ID: r.ID, Key: r.Key, Token: fakeserver.TokenStep, LeaseMS: 30000})[:20])
			c.Cut()
		},
	}
	for name, cut := range cuts {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, cut))
				began := time.Now()
				l := h.acquire("jobs")
				h.checkElapsed(began, 0, time.Second)
				if l.Token() != fakeserver.TokenStep {
					h.Errorf("token %d: a second grant", l.Token())
				}
				h.checkRepeats(2)
				h.release(l)
				h.checkAllFree("jobs")
			})
		})
	}
}

// checkRepeats fails unless the node got n acquires, all with one ticket, and all but the first
// marked and numbered as repeats.
func (h *harness) checkRepeats(n int) {
	h.Helper()
	requests := h.nodes[0].Requests(wire.OpAcquire)
	if len(requests) != n {
		h.Fatalf("%d acquires, want %d", len(requests), n)
	}
	for i, r := range requests {
		if r.Ticket.IsZero() || r.Ticket != requests[0].Ticket {
			h.Errorf("acquire %d has ticket %x, the first %x", i, r.Ticket, requests[0].Ticket)
		}
		if repeat := r.Flags&wire.FlagRetry != 0; repeat != (i > 0) {
			h.Errorf("acquire %d: RETRY is %v", i, repeat)
		}
		if i > 0 && r.Attempt <= max(requests[i-1].Attempt, 1) {
			h.Errorf("acquire %d has attempt %d, after %d", i, r.Attempt, requests[i-1].Attempt)
		}
	}
}

func TestWaiterKeepsPositionAfterDisconnect(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		other := h.table().Take("jobs", time.Hour)
		first := h.startAcquire(context.Background(), "jobs")
		second := h.startAcquire(context.Background(), "jobs")
		time.Sleep(time.Minute)
		for range 3 { // the client reconnects and keeps its queue positions
			h.nodes[0].CutAll()
			time.Sleep(3500 * time.Millisecond)
		}
		if n := h.table().Waiting("jobs"); n != 2 {
			h.Fatalf("%d wait", n)
		}
		h.table().End(other, "released")
		one := <-first
		if one.err != nil || one.lock.Token() != other+fakeserver.TokenStep {
			h.Fatalf("%+v", one)
		}
		h.release(one.lock)
		two := <-second
		h.release(two.lock)
		h.checkAllFree("jobs")
	})
}

func TestRetryKeepsOriginalWaitDeadline(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		began := time.Now()
		waiting := h.startAcquire(context.Background(), "jobs", WithWait(10*time.Second))
		time.Sleep(7*time.Second + 300*time.Microsecond)
		h.nodes[0].Conns()[h.nodes[0].Requests(wire.OpAcquire)[0].Conn].Cut()
		got := <-waiting
		h.checkErr(got.err, ErrNotAcquired)
		h.checkElapsed(began, 10*time.Second, 2*time.Millisecond)
		synctest.Wait() // for the lookup that follows an unanswered try
		requests := h.nodes[0].Requests(wire.OpAcquire)
		if len(requests) != 3 || h.countUnusedLookups() != 1 || requests[0].WaitMS != 10_000 || requests[1].WaitMS != 2_980 { // after delayAfterDrop
			h.Errorf("waits sent: %v", requests)
		}
	})
}

// The remaining wait is rounded up, because 0 would mean unlimited.
func TestWaitIsNeverRoundedToZero(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.table().Take("jobs", time.Hour)
		for _, wait := range []time.Duration{1, time.Microsecond, time.Millisecond, 1001 * time.Microsecond} {
			_, err := h.client.Acquire(h.Context(), "jobs", WithWait(wait))
			h.checkErr(err, ErrNotAcquired)
			ctx, cancel := context.WithTimeout(h.Context(), wait)
			_, err = h.client.Acquire(ctx, "jobs")
			h.checkErr(err, ErrNotAcquired, context.DeadlineExceeded)
			cancel()
		}
		for _, r := range h.nodes[0].Requests(wire.OpAcquire) {
			if r.WaitMS != 1 && r.WaitMS != 2 {
				h.Errorf("wait_ms %d", r.WaitMS)
			}
		}
	})
}

// Every node is down, in each of three ways.
func TestAcquireFailsWhenAllNodesAreDown(t *testing.T) {
	for name, mode := range map[string]fakeserver.Mode{
		"refusing": fakeserver.Refusing, "dropping": fakeserver.Dropping, "deaf": fakeserver.Unresponsive,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				for _, addr := range h.addrs() {
					h.net.SetMode(addr, mode)
				}
				h.dial()
				for _, acquire := range []func(context.Context, string, ...AcquireOption) (*Lock, error){h.client.Acquire, h.client.TryAcquire} {
					ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
					began := time.Now()
					_, err := acquire(ctx, "jobs")
					if d := time.Since(began); d > 2100*time.Millisecond {
						h.Errorf("took %v", d)
					}
					if !errors.Is(err, ErrNoActive) || mode != fakeserver.Refusing && !errors.Is(err, context.DeadlineExceeded) {
						h.Errorf("error %v", err) // a refused connection may fail before the deadline
					}
					for _, addr := range h.addrs() {
						if !strings.Contains(err.Error(), addr+": ") {
							h.Errorf("%q does not list %s", err, addr)
						}
					}
					cancel()
				}
				// Without a deadline it also fails in bounded time.
				began := time.Now()
				_, err := h.client.TryAcquire(context.Background(), "jobs")
				h.checkErr(err, ErrNoActive)
				h.checkElapsed(began, 0, 12*time.Second)
			})
		})
	}
}

func TestWithPatienceRetriesUntilContextEnds(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.dial(WithPatience())
		waiting := h.startAcquire(context.Background(), "jobs")
		time.Sleep(time.Hour)
		h.net.SetMode("n1:7620", fakeserver.Serving)
		got := <-waiting
		if got.err != nil {
			h.Fatal(got.err)
		}
		h.release(got.lock)

		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		synctest.Wait()
		ctx, cancel := context.WithCancelCause(h.Context())
		waiting = h.startAcquire(ctx, "jobs")
		time.Sleep(time.Hour)
		reason := fmt.Errorf("the shift is over")
		cancel(reason)
		got = <-waiting
		h.checkErr(got.err, ErrNoActive, context.Canceled)
		if !strings.Contains(got.err.Error(), reason.Error()) {
			h.Errorf("%q does not tell the cause", got.err)
		}
		// WithPatience applies only to an unlimited wait.
		_, err := h.client.Acquire(h.Context(), "jobs", WithWait(time.Hour))
		h.checkErr(err, ErrNoActive)
	})
}

// A call waits for the first connection, and through a short outage of a single node.
func TestAcquireWaitsForFirstConnection(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 300 * time.Millisecond
		h.client = h.newClient(h.addrs())
		l, err := h.client.TryAcquire(h.Context(), "jobs") // before any connection is established
		if err != nil {
			h.Fatal(err)
		}
		h.nodes[0].CutAll()
		synctest.Wait()
		h.release(l)
		h.checkAllFree()
	})
}

// An acquire with a short wait searches for less time, but still long enough for a failover.
func TestShortWaitShortensSearch(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.dial()
		for _, c := range []struct{ wait, want time.Duration }{
			{time.Second, failoverAllowance}, // which counts only once
			{time.Second, time.Second}, {time.Millisecond, freshAttemptTime}, {7 * time.Second, 7 * time.Second}, {time.Hour, noActiveTimeout},
		} {
			began := time.Now()
			_, err := h.client.Acquire(h.Context(), "jobs", WithWait(c.wait))
			h.checkErr(err, ErrNoActive)
			h.checkElapsed(began, c.want, 0)
		}
	})
}

// WithWait limits only the time in the queue. However short, it leaves time to connect and to find
// the active node.
func TestShortWaitStillFindsActiveNode(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		short := WithWait(time.Nanosecond)
		h.nodes[0].Latency = 300 * time.Millisecond
		h.client = h.newClient(h.addrs())
		h.release(h.acquire("jobs", short))
		h.nodes[0].CutAll()
		synctest.Wait()
		h.releaseAll(h.acquireAll([]string{"jobs", "more"}, short))

		h.table().Take("jobs", time.Hour)
		h.nodes[0].CutAll()
		synctest.Wait()
		began := time.Now()
		_, err := h.client.Acquire(h.Context(), "jobs", WithWait(5*time.Second))
		h.checkErr(err, ErrNotAcquired)
		if !slices.ContainsFunc(h.nodes[0].Requests(wire.OpAcquire), func(r fakeserver.Request) bool { return r.WaitMS == 5000 }) {
			h.Error("the wait has begun before the node was asked")
		}
		h.checkElapsed(began, 5*time.Second, 3*time.Second)
	})
}

// Repeated failures of one address do not end the call while the first attempt at another is still
// in progress.
func TestAcquireTriesEveryAddress(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		slowly := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "n1:7620" {
				time.Sleep(3 * time.Second)
			}
			return h.net.Dial(ctx, network, addr)
		}
		h.client = h.newClient([]string{"gone:7620", "n1:7620"}, WithDialer(slowly), WithReconnect(10*time.Millisecond))
		h.release(h.acquire("jobs"))
	})
}

// After a failover, the client acquires a key that it already holds.
func TestAcquireOfOwnLockAfterFailover(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		ticket := WithTicket([16]byte{1, 2, 3})
		old := h.acquire("jobs", ticket, WithLease(10*time.Second))
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n2:7620", "n2")
		synctest.Wait()
		again := h.acquire("jobs", ticket, WithoutAutoExtend())
		if again.Token() != old.Token() {
			h.Errorf("token %d, then %d", old.Token(), again.Token())
		}
		began := time.Now()
		other := h.acquire("jobs") // with a new ticket it waits for the lease to expire
		h.checkElapsed(began, 10*time.Second, 100*time.Millisecond)
		h.checkErr(old.Err(), ErrNotHeld)
		h.release(other)
	})
}

// The first request stalls with its connection, and may arrive late, but only once.
func TestCallersTicketSurvivesItsOwnLateCopy(t *testing.T) {
	for replacements, want := range map[int]error{1: nil, 2: ErrNotAcquired} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			var tries atomic.Int64
			h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
				if r.Op != wire.OpAcquire {
					return false
				}
				try := int(tries.Add(1))
				if try == 1 {
					c.Mute()
				} else if try <= 1+replacements {
					c.Reply(r, wire.Reply{Status: wire.StatusCancelled, Replaced: true})
				}
				return try <= 1+replacements
			})
			if _, err := h.client.Acquire(h.Context(), "jobs", WithTicket([16]byte{1}), WithoutAutoExtend()); !errors.Is(err, want) {
				h.Errorf("after %d replacements: %v", replacements, err)
			}
		})
	}
}

func TestReattachmentNeverTakesAFreeKey(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		h.acquire("jobs", BoundToConnection())
		carrier := h.nodes[0].Requests(wire.OpAcquire)[0].Conn
		h.nodes[0].Conns()[carrier].Cut() // CutAll could also cut the reattachment, which would then be repeated
		time.Sleep(3 * time.Second)
		if sent := h.nodes[0].Requests(wire.OpAcquire); len(sent) != 2 || sent[1].Attempt != wire.AttemptFindOnly {
			h.Errorf("acquires: %v", sent)
		}
	})
}

func TestLongPendingRequestResetsOnlyTheFailureCounts(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		c := h.dial()
		sent := c.clock.now()
		time.Sleep(time.Minute)
		want := c.newUnlimitedRetry(h.Context(), sent.add(time.Hour))
		want.searchTimeout, want.acquiring = time.Second, true
		got := want
		got.drops = 1
		c.resetIfLongPending(&got, &result{status: wire.StatusMoved}, sent)
		if got != want {
			h.Errorf("got %+v, want %+v", got, want)
		}
	})
}
