package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// grantWith lets a moment pass, and then has n1 grant every acquire after delay, whoever holds its key.
func (h *harness) grantWith(token uint64, delay time.Duration) {
	time.Sleep(time.Millisecond)
	h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op != wire.OpAcquire {
			return false
		}
		acquire := wire.Request{Op: r.Op, ID: r.ID, Key: slices.Clone(r.Key)}
		time.AfterFunc(delay, func() { c.Reply(&acquire, wire.Reply{Status: wire.StatusGranted, Token: token, LeaseMS: 30_000}) })
		return true
	})
}

// holdForgottenLock holds "jobs" with token 5, and has n1 grant it again with token 9.
func (h *harness) holdForgottenLock(opts ...Option) {
	h.dial(opts...)
	h.grantWith(5, 0)
	h.acquire("jobs")
	h.grantWith(9, 0)
}

func isDisplaced(l *Lock) bool {
	lost, ok := errors.AsType[*LostError](l.Err())
	return ok && lost.Reason == LostDenied && l.Context().Err() != nil
}

func TestGrantEndsTheLocksThatItExcludes(t *testing.T) {
	exclusive, ticket := WithSlots(1), WithTicket([16]byte{1})
	for _, c := range []struct {
		name          string
		first, second AcquireOption
		key           string // of the second grant, like token
		token         uint64
		lost          bool
	}{
		{"a higher token", exclusive, exclusive, "jobs", 9, true},
		{"a lower token", exclusive, exclusive, "jobs", 1, true},
		{"an equal token", exclusive, exclusive, "jobs", 5, true},
		{"a writer after a reader", Shared(), exclusive, "jobs", 9, true},
		{"a reader after a writer", exclusive, Shared(), "jobs", 9, true},
		{"a slot after a writer", exclusive, WithSlots(2), "jobs", 9, true},
		{"a reader after a slot", WithSlots(2), Shared(), "jobs", 9, true},
		{"a ticket's new grant", ticket, ticket, "jobs", 9, true},
		{"a ticket's same grant", ticket, ticket, "jobs", 5, false},
		{"two readers", Shared(), Shared(), "jobs", 9, false},
		{"two slots", WithSlots(2), WithSlots(3), "jobs", 9, false},
		{"another key", exclusive, exclusive, "other", 9, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.grantWith(5, 0)
				first := h.acquire("jobs", c.first, WithoutAutoExtend())
				h.grantWith(c.token, 0)
				second := h.acquire(c.key, c.second, WithoutAutoExtend())
				if isDisplaced(first) != c.lost || second.Err() != nil {
					h.Errorf("the first lock: %v; the second: %v", first.Err(), second.Err())
				}
				time.Sleep(time.Second)
				if releases := h.nodes[0].Requests(wire.OpRelease); len(releases) > 0 {
					h.Errorf("releases: %v", releases)
				}
			})
		})
	}
}

func TestEveryKindOfAcquireEndsAllReaders(t *testing.T) {
	for name, acquire := range map[string]func(h *harness) (any, error){
		"try":   func(h *harness) (any, error) { return h.client.TryAcquire(h.Context(), "jobs") },
		"token": func(h *harness) (any, error) { return h.client.TryAcquireToken(h.Context(), "jobs") },
		"all":   func(h *harness) (any, error) { return h.client.AcquireAll(h.Context(), []string{"jobs"}) },
		"each":  func(h *harness) (any, error) { return h.client.TryAcquireEach(h.Context(), []string{"jobs"}) },
	} {
		for released := range 3 {
			t.Run(fmt.Sprint(name, " ", released), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.dial()
					readers := Locks{h.acquire("jobs", Shared()), h.acquire("jobs", Shared()), h.acquire("jobs", Shared())}
					h.release(readers[released])
					h.grantWith(1, 0)
					if _, err := acquire(h); err != nil {
						h.Fatal(err)
					}
					for i, l := range readers {
						if isDisplaced(l) == (i == released) {
							h.Errorf("reader %d: %v", i, l.Err())
						}
					}
					h.client.Close()
					if n := len(h.client.registry.byKey) + len(h.client.registry.postponed); n > 0 {
						h.Errorf("%d entries are left in the indexes", n)
					}
				})
			})
		}
	}
}

func TestOfTwoGrantsInFlightTheHigherTokenStays(t *testing.T) {
	for _, observer := range []func(Event){nil, func(Event) {}} {
		for slowToken, wantReleased := range map[uint64][]uint64{1: {1}, 9: nil} {
			inBubble(t, 1, func(h *harness) {
				h.dial(WithObserver(observer))
				h.grantWith(slowToken, 50*time.Millisecond)
				waiting := h.startAcquire(h.Context(), "jobs")
				h.grantWith(5, time.Millisecond)
				fast := h.acquire("jobs")
				slow := <-waiting
				if overtaken := slowToken < 5; isDisplaced(fast) == overtaken || errors.Is(slow.err, ErrNotAcquired) != overtaken {
					h.Errorf("the lock with token 5: %v; the acquire with token %d: %v", fast.Err(), slowToken, slow.err)
				}
				time.Sleep(time.Second)
				if len(h.client.registry.postponed) > 0 {
					h.Error("a grant is still postponed")
				}
				var released []uint64
				for _, r := range h.nodes[0].Requests(wire.OpRelease) {
					released = append(released, r.Token)
				}
				if !slices.Equal(released, wantReleased) {
					h.Errorf("released the tokens %v, want %v", released, wantReleased)
				}
			})
		}
	}
}

func TestLossInOneReadWithTheNextGrantKeepsItsReason(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithObserver(func(e Event) {
			if e.Kind == EventLost && e.Key == "other" {
				time.Sleep(time.Millisecond) // stalls the reader, so that a caller that it has woken runs first
			}
		}))
		other, first := h.acquire("other"), h.acquire("jobs")
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op != wire.OpAcquire {
				return false
			}
			var buf []byte
			for _, l := range []*Lock{other, first} {
				buf = wire.AppendReply(buf, &wire.Reply{Op: wire.OpLost, Key: []byte(l.Key()), Token: l.Token(), Reason: wire.ReasonForced})
			}
			grant := wire.Reply{Op: r.Op, Status: wire.StatusGranted, ID: r.ID, Key: r.Key, Token: first.Token() + 1, LeaseMS: 30_000}
			c.WriteRaw(wire.AppendReply(buf, &grant))
			return true
		})
		h.checkErr(h.acquire("jobs").Err())
		h.checkLost(first, LostForced)
	})
}

func TestConflictingGrantWaitsForTheNoticeOfTheLoss(t *testing.T) {
	for _, c := range []struct {
		name          string
		lease, delay  time.Duration // in milliseconds
		pushed        []uint64      // the tokens that are reported as lost after 20 ms
		first, second Reason
	}{
		{"notice", 30_000, 20, []uint64{5}, LostForced, 0},
		{"both lost", 30_000, 20, []uint64{9, 5}, LostForced, LostForced},
		{"no notice", 30_000, 100, nil, LostDenied, 0},
		{"short lease", 60, 30, nil, LostDenied, 0},
		{"cancel", 30_000, 20, nil, LostDenied, 0},
		{"close", 30_000, 20, nil, LostClosed, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				h.grantWith(5, 0)
				first := h.acquire("jobs")
				conns := make(chan *fakeserver.Conn, 1)
				h.nodes[0].SetHook(func(conn *fakeserver.Conn, r *wire.Request) bool {
					if r.Op == wire.OpAcquire {
						conn.Reply(r, wire.Reply{Status: wire.StatusGranted, Token: 9, LeaseMS: uint32(c.lease)})
						conns <- conn
					}
					return r.Op == wire.OpAcquire
				})
				ctx, cancel := context.WithCancel(h.Context())
				defer cancel()
				began := time.Now()
				waiting := h.startAcquire(ctx, "jobs", WithWait(time.Millisecond), WithoutAutoExtend())
				conn := <-conns
				time.Sleep(20 * time.Millisecond)
				for _, token := range c.pushed {
					conn.WriteRaw(wire.AppendReply(nil, &wire.Reply{Op: wire.OpLost, Key: []byte("jobs"), Token: token, Reason: wire.ReasonForced}))
				}
				switch c.name {
				case "cancel":
					cancel()
				case "close":
					h.client.Close()
				}
				second := <-waiting
				if took := time.Since(began); (took - c.delay*time.Millisecond).Abs() > 5*time.Millisecond {
					h.Errorf("the acquire took %v", took)
				}
				h.checkLost(first, c.first)
				switch releases := h.nodes[0].Requests(wire.OpRelease); {
				case c.name == "close":
					if !errors.Is(second.err, ErrClosed) || len(releases) != 1 || releases[0].Token != 9 {
						h.Errorf("the acquire: %v; releases: %v", second.err, releases)
					}
				case second.err != nil:
					h.Fatal(second.err)
				case c.second != 0:
					h.checkLost(second.lock, c.second)
				default:
					h.checkErr(second.lock.Err())
				}
			})
		})
	}
}

func TestEveryPostponedAcquireLearnsOfItsLoss(t *testing.T) {
	for _, observer := range []func(Event){nil, func(Event) {}} {
		for pushed, want := range map[wire.Reason]Reason{wire.ReasonExpired: LostExpired, wire.ReasonForced: LostForced} {
			inBubble(t, 1, func(h *harness) {
				h.holdForgottenLock(WithObserver(observer))
				ticket := WithTicket([16]byte{1})
				waiting := []chan acquireOutcome{h.startAcquire(h.Context(), "jobs", ticket, WithoutAutoExtend()), h.startAcquire(h.Context(), "jobs", ticket, WithoutAutoExtend())}
				time.Sleep(20 * time.Millisecond)
				h.nodes[0].Conns()[0].WriteRaw(wire.AppendReply(nil, &wire.Reply{Op: wire.OpLost, Key: []byte("jobs"), Token: 9, Reason: pushed}))
				for _, outcome := range waiting {
					h.checkLost((<-outcome).lock, want)
				}
			})
		}
	}
}

func TestEveryPostponedAcquireLearnsOfWaitersOnce(t *testing.T) {
	for name, grantDelay := range map[string]time.Duration{"after the grant": 0, "before the grant": 40 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.holdForgottenLock()
				h.grantWith(9, grantDelay)
				var told [2]atomic.Int64
				for i := range told {
					count := WithContended(func(_ *Lock, waiters int) { told[i].Add(int64(waiters)) })
					h.startAcquire(h.Context(), "jobs", WithTicket([16]byte{1}), WithoutAutoExtend(), count)
				}
				time.Sleep(20 * time.Millisecond)
				for token, waiters := range map[uint64]uint32{9: 2, 10: 7} {
					h.nodes[0].Conns()[0].WriteRaw(wire.AppendReply(nil, &wire.Reply{Op: wire.OpContended, Key: []byte("jobs"), Token: token, Waiters: waiters}))
					time.Sleep(time.Millisecond)
				}
				time.Sleep(time.Second)
				if first, second := told[0].Load(), told[1].Load(); first != 2 || second != 2 {
					h.Errorf("the locks were told of %d and %d waiters, want 2 each", first, second)
				}
			})
		})
	}
}

func TestLossThatOvertakesItsGrantReachesEveryPostponedAcquire(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.holdForgottenLock()
		h.grantWith(9, 20*time.Millisecond)
		ticket := WithTicket([16]byte{1})
		waiting := []chan acquireOutcome{h.startAcquire(h.Context(), "jobs", ticket, WithoutAutoExtend()), h.startAcquire(h.Context(), "jobs", ticket, WithoutAutoExtend())}
		h.nodes[0].Conns()[0].WriteRaw(wire.AppendReply(nil, &wire.Reply{Op: wire.OpLost, Key: []byte("jobs"), Token: 9, Reason: wire.ReasonForced}))
		for _, outcome := range waiting {
			h.checkLost((<-outcome).lock, LostForced)
		}
	})
}

func TestCloseFailsABatchThatWaitsForANotice(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.holdForgottenLock()
		time.AfterFunc(20*time.Millisecond, func() { h.client.Close() })
		_, err := h.client.TryAcquireEach(h.Context(), []string{"jobs"})
		h.checkErr(err, ErrClosed)
	})
}

func TestBareTokenEndsALockThatWasRegisteredDuringItsWait(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.holdForgottenLock()
		waiting := h.startAcquire(h.Context(), "jobs")
		h.grantWith(12, 20500*time.Microsecond) // so that the two never poll at the same time
		h.acquireToken("jobs")
		h.checkLost((<-waiting).lock, LostDenied)
	})
}

func TestBoundGrantIsReattachedAfterItsWaitForANotice(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.holdForgottenLock()
		time.AfterFunc(20*time.Millisecond, h.nodes[0].CutAll)
		l := h.acquire("jobs", BoundToConnection())
		time.Sleep(6 * time.Second)
		h.checkErr(l.Err())
		if sent := h.nodes[0].Requests(wire.OpAcquire); len(sent) != 3 || sent[2].Attempt != wire.AttemptFindOnly {
			h.Errorf("the acquires: %v", sent)
		}
	})
}

func TestOneOfManyConcurrentGrantsStays(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		var waiting []chan acquireOutcome
		for i := range 50 {
			h.grantWith(uint64(i+1), time.Duration(100-i)*time.Millisecond) // all at the same moment
			waiting = append(waiting, h.startAcquire(h.Context(), "jobs"))
		}
		time.Sleep(time.Second)
		for i, ch := range waiting {
			got := <-ch
			if held := got.err == nil && got.lock.Err() == nil; held != (i == 49) {
				h.Errorf("token %d is held: %v", i+1, held)
			}
		}
	})
}

// The name moves while the client both holds a key and waits for it.
func TestOwnWaiterAfterANameHasMoved(t *testing.T) {
	for knowsLocks, want := range map[bool][]EventKind{
		false: {EventGranted, EventLost, EventGranted},
		true:  {EventGranted},
	} {
		inBubble(t, 1, func(h *harness) {
			var mu sync.Mutex
			var events []EventKind
			h.dial(WithObserver(func(e Event) {
				mu.Lock()
				defer mu.Unlock()
				if e.Kind == EventGranted || e.Kind == EventLost {
					events = append(events, e.Kind)
				}
			}))
			successor := fakeserver.New("n1")
			h.nodes = append(h.nodes, successor)
			if knowsLocks {
				successor.Table = h.table()
			}
			first := h.acquire("jobs", WithLease(time.Hour))
			waiting := h.startAcquire(h.Context(), "jobs", WithLease(time.Hour))
			h.net.Add("n1:7620", successor)
			h.nodes[0].CutAll()
			time.Sleep(time.Minute)
			synctest.Wait()
			if !slices.Equal(events, want) {
				h.Errorf("events %v, want %v", events, want)
			}
			if knowsLocks {
				h.release(first)
			}
			second := <-waiting
			if second.err != nil {
				h.Fatal(second.err)
			}
			h.checkErr(second.lock.Release(context.Background()))
		})
	}
}
