package rafttest_test

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/client/holdfasttest/rafttest"
)

// inBothModes runs f with a priority cluster and with a Raft cluster, in a synctest bubble.
func inBothModes(t *testing.T, f func(*testing.T, *holdfasttest.Server)) {
	for mode, start := range map[string]func(testing.TB, int) *holdfasttest.Server{"priority": holdfasttest.NewCluster, "raft": rafttest.NewCluster} {
		t.Run(mode, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, start(t, 3)) }) })
	}
}

func take(t *testing.T, c *client.Client, opts ...client.AcquireOption) *client.Lock {
	t.Helper()
	l, err := c.TryAcquire(t.Context(), "k", append(opts, client.WithLease(time.Hour))...)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func release(t *testing.T, locks ...*client.Lock) {
	t.Helper()
	if err := client.Locks(locks).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func checkSlot(t *testing.T, l *client.Lock, want int) {
	t.Helper()
	if slot, ok := l.Slot(); slot != want || !ok {
		t.Errorf("slot %d, %v; want %d", slot, ok, want)
	}
}

func checkRefused(t *testing.T, c *client.Client, want error, opts ...client.AcquireOption) {
	t.Helper()
	if _, err := c.TryAcquire(t.Context(), "k", opts...); !errors.Is(err, want) {
		t.Errorf("%v, want %v", err, want)
	}
}

func TestFollowThroughFailovers(t *testing.T) {
	inBothModes(t, func(t *testing.T, s *holdfasttest.Server) {
		leader := s.Client(client.WithOwner("leader"))
		seen := make(chan client.KeyState, 100)
		go func(states iter.Seq2[client.KeyState, error]) {
			for state, err := range states {
				if err == nil {
					seen <- state
				}
			}
		}(s.Client().Follow(t.Context(), "k"))
		next := func() client.KeyState {
			t.Helper()
			select {
			case state := <-seen:
				return state
			case <-time.After(5 * time.Second):
				t.Fatal("the follower saw no change")
				return client.KeyState{}
			}
		}
		for i, fault := range []func(){func() {}, s.KillActive, s.Restart, s.HandOver, s.KillActive} {
			if state := next(); state.Total != 0 {
				t.Fatalf("round %d: %+v, want a free key", i, state)
			}
			l := take(t, leader, client.WithValue(fmt.Sprint(i)))
			if state := next(); state.Total != 1 || state.Holders[0].Token != l.Token() || state.Holders[0].Value != fmt.Sprint(i) || state.Holders[0].Owner != "leader" {
				t.Fatalf("round %d: %+v", i, state)
			}
			time.Sleep(5 * time.Second) // leaves the client nothing to replay
			fault()
			release(t, l)
		}
	})
}

func TestFollowLeavesAnIsolatedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := rafttest.NewCluster(t, 3)
		follower, saw := s.Client(), make(chan int, 10)
		go func() {
			for state := range follower.Follow(t.Context(), "k") {
				saw <- state.Total
			}
		}()
		time.Sleep(time.Second)
		s.Partition()
		take(t, s.Client())
		time.Sleep(time.Second)
		if n := len(saw); n != 2 || <-saw != 0 || <-saw != 1 {
			t.Errorf("the follower saw %d states, want a free key and then a held one", n)
		}
	})
}

func TestSlotAndValueSurviveAFailover(t *testing.T) {
	inBothModes(t, func(t *testing.T, s *holdfasttest.Server) {
		c, four, ticket := s.Client(), client.WithSlots(4), client.WithTicket([16]byte{1})
		first := take(t, c, four)
		bound := take(t, c, four, client.WithValue("bound"), client.BoundToConnection())
		take(t, c, four, client.WithValue("é\n"), ticket)
		release(t, first)
		s.KillActive()
		time.Sleep(10 * time.Second) // outlasts the reattach grace
		state, err := c.Holders(t.Context(), "k")
		var got []string
		for _, h := range state.Holders {
			got = append(got, fmt.Sprint(h.Slot, " ", h.Value))
		}
		if want := []string{"1 bound", "2 é\n"}; err != nil || bound.Err() != nil || !slices.Equal(got, want) {
			t.Errorf("%q, %v, %v; want %q", got, err, bound.Err(), want)
		}
		checkSlot(t, take(t, s.Client(), four, client.WithValue("é\n"), ticket), 2)
		checkSlot(t, take(t, c, four), 0)
	})
}

func TestResize(t *testing.T) {
	inBothModes(t, func(t *testing.T, s *holdfasttest.Server) {
		c, four, eight, resize := s.Client(), client.WithSlots(4), client.WithSlots(8), client.WithResize()
		old := take(t, c, four)
		checkRefused(t, c, client.ErrMismatch, eight)
		var locks []*client.Lock
		for range 3 {
			locks = append(locks, take(t, c, eight, resize))
		}
		checkRefused(t, c, client.ErrNotAcquired, eight, resize) // the old holder's limit
		s.KillActive()
		release(t, old)
		for _, slot := range []int{0, 4, 5, 6, 7} {
			locks = append(locks, take(t, c, eight, resize))
			checkSlot(t, locks[len(locks)-1], slot)
		}
		checkRefused(t, c, client.ErrNotAcquired, eight, resize)

		release(t, locks[:4]...)
		checkRefused(t, c, client.ErrNotAcquired, four, resize) // its own limit
		release(t, locks[4])
		checkSlot(t, take(t, c, four, resize), 0)
		checkRefused(t, c, client.ErrNotAcquired, eight, resize)
		if state, err := c.Holders(t.Context(), "k"); err != nil || state.Total != 4 || state.Slots != 4 {
			t.Errorf("%+v, %v", state, err)
		}
	})
}

func TestHoldersInManyFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, value := holdfasttest.New(t).Client(), strings.Repeat("v", 256)
		for range 1001 {
			take(t, c, client.WithSlots(2000), client.WithValue(value))
		}
		state, err := c.OwnHolders(t.Context(), "k")
		if err != nil || state.Total != 1001 || len(state.Holders) != 1000 {
			t.Fatalf("%d of %d holders, %v", len(state.Holders), state.Total, err)
		}
		for i, h := range state.Holders {
			if h.Slot != i || h.Value != value {
				t.Fatalf("holder %d: %+v", i, h)
			}
		}
	})
}

// A node keeps only 1,024 waiting requests per connection.
func TestMoreFollowersThanANodeKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, saw := holdfasttest.NewCluster(t, 2).Client(), make(chan string, 10)
		follow := func(key string) {
			for state := range c.Follow(t.Context(), key) {
				if state.Total > 0 {
					saw <- key
				}
			}
		}
		for range 1030 {
			go follow("quiet")
		}
		time.Sleep(time.Second)
		go follow("k")
		time.Sleep(time.Second)
		take(t, c)
		time.Sleep(time.Second)
		if state, err := c.Holders(t.Context(), "k"); err != nil || state.Total != 1 || len(saw) != 1 {
			t.Errorf("%+v, %v; the last follower saw %d grants", state, err, len(saw))
		}
	})
}
