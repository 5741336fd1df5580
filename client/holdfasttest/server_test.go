package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// inRealAndVirtualTime runs f once in real time and once in a synctest bubble.
func inRealAndVirtualTime(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Run("real time", func(t *testing.T) {
		t.Parallel()
		began := time.Now()
		f(t)
		t.Log("took", time.Since(began))
	})
	t.Run("bubble", func(t *testing.T) { synctest.Test(t, f) })
}

func acquire(t *testing.T, c *client.Client, key string, opts ...client.AcquireOption) *client.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	lock, err := c.Acquire(ctx, key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lock
}

func wantLost(t *testing.T, lock *client.Lock, reason client.Reason) {
	t.Helper()
	select {
	case <-lock.Context().Done():
	case <-time.After(20 * time.Second):
		t.Fatal("the holder is not told")
	}
	if lost, ok := errors.AsType[*client.LostError](lock.Err()); !ok || lost.Reason != reason {
		t.Errorf("got %v, want a loss for reason %v", lock.Err(), reason)
	}
}

func TestExpire(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		lock := acquire(t, s.Client(client.WithOwner("first")), "k", client.WithLease(time.Hour))
		next := make(chan *client.Lock)
		go func() { next <- acquire(t, s.Client(client.WithOwner("second")), "k") }()
		s.WaitQueued("k", 1)
		if h := s.Holders("k"); len(h) != 1 || h[0] != (holdfasttest.Holder{Owner: "first", Token: lock.Token()}) {
			t.Errorf("held by %+v", h)
		}
		s.Expire("k")
		wantLost(t, lock, client.LostExpired)
		if second := <-next; second.Token() <= lock.Token() {
			t.Errorf("token %d after %d", second.Token(), lock.Token())
		}
	})
}

func TestExpireWinsAgainstAnExtension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		lock := acquire(t, s.Client(), "k", client.WithLease(time.Hour))
		extended := make(chan error, 1)
		go func() {
			synctest.Wait() // until Expire has shortened the lease, and waits for its end
			extended <- lock.Extend(t.Context(), time.Hour)
		}()
		s.Expire("k")
		if err := <-extended; err != nil {
			t.Fatal(err)
		}
		wantLost(t, lock, client.LostExpired)
	})
}

func TestAdvance(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		inRealAndVirtualTime(t, func(t *testing.T) {
			s := holdfasttest.NewCluster(t, nodes)
			c := s.Client()
			lock := acquire(t, c, "k", client.WithLease(10*time.Minute))
			s.Advance(9 * time.Minute)
			if err := lock.Extend(t.Context(), 10*time.Minute); err != nil {
				t.Fatal(err)
			}
			s.Advance(9 * time.Minute)
			if len(s.Holders("k")) != 1 {
				t.Fatal("the lease ended early")
			}
			s.Advance(2 * time.Minute)
			wantLost(t, lock, client.LostExpired)
		})
	}
}

// After Advance, the server's timer fires at the lease's new, earlier end.
func TestLeaseEndsAfterAdvance(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		acquire(t, s.Client(), "k", client.WithLease(10*time.Second+50*time.Millisecond))
		s.Advance(10 * time.Second)
		acquire(t, s.Client(), "k", client.WithWait(5*time.Second))
	})
}

func TestKillActive(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.NewCluster(t, 3)
		c := s.Client()
		held := acquire(t, c, "k")
		next := make(chan *client.Lock)
		go func() { next <- acquire(t, s.Client(), "k") }()
		s.WaitQueued("k", 1)
		for range 2 {
			s.KillActive()
			if err := held.Extend(t.Context(), time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		s.Restart()
		s.HandOver()
		if err := held.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if second := <-next; second.Token() <= held.Token() {
			t.Errorf("token %d after %d", second.Token(), held.Token())
		}
	})
}

func TestSingleServerIsDownUntilRestart(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		c := s.Client()
		before := acquire(t, c, "k")
		s.KillActive()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := c.Acquire(ctx, "k"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a server: %v", err)
		}
		s.Restart()
		if after := acquire(t, c, "k"); after.Token() <= before.Token() {
			t.Errorf("token %d after %d", after.Token(), before.Token())
		}
	})
}

func TestSetDelay(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		c := s.Client()
		if err := c.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.SetDelay(100 * time.Millisecond)
		began := time.Now()
		acquire(t, c, "late")
		if took := time.Since(began); took < 100*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
		s.SetDelay(time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := c.Acquire(ctx, "never"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("from a server that hangs: %v", err)
		}
		s.SetDelay(0)
		acquire(t, c, "never")
	})
}

func TestPartition(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T) {
		s := holdfasttest.NewCluster(t, 3)
		old := s.Client()
		before := acquire(t, old, "before")
		s.Partition()
		one, two := acquire(t, old, "k"), acquire(t, s.Client(), "k")
		if two.Token() <= one.Token() {
			t.Errorf("the later holder has token %d, the earlier one %d", two.Token(), one.Token())
		}
		if n := len(s.Holders("k")); n != 2 {
			t.Errorf("%d holders", n)
		}
		if one.Err() != nil || two.Err() != nil {
			t.Errorf("lost during the partition: %v, %v", one.Err(), two.Err())
		}
		s.Heal()
		wantLost(t, one, client.LostSuperseded)
		if err := two.Release(t.Context()); err != nil {
			t.Error(err)
		}
		if err := before.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A client that does not use this package connects over TCP.
func TestAddrs(t *testing.T) {
	t.Parallel()
	s := holdfasttest.NewCluster(t, 2)
	c, err := client.New(s.Addrs())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	lock := acquire(t, c, "k")
	s.KillActive()
	if err := lock.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestStartRejectsTooManyNodes(t *testing.T) {
	if _, err := holdfasttest.Start(9); err == nil || err.Error() != "holdfasttest: a cluster of 9 nodes; must be 1 to 8" {
		t.Errorf("got %v", err)
	}
}

// Starting a server is cheap enough to do in every test. The best of many starts counts, because a
// busy machine delays some.
func TestStartIsQuick(t *testing.T) {
	best := time.Hour
	for range 100 {
		began := time.Now()
		s, err := holdfasttest.Start(1)
		if err != nil {
			t.Fatal(err)
		}
		best = min(best, time.Since(began))
		s.Close()
		if best < 5*time.Millisecond {
			return
		}
	}
	t.Errorf("of 100 starts the quickest took %v; want less than 5 ms", best)
}

func BenchmarkStart(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			for b.Loop() {
				s, err := holdfasttest.Start(nodes)
				if err != nil {
					b.Fatal(err)
				}
				b.StopTimer()
				s.Close()
				b.StartTimer()
			}
		})
	}
}

func BenchmarkAdvanceAnHour(b *testing.B) {
	s := holdfasttest.NewCluster(b, 3)
	for b.Loop() {
		s.Advance(time.Hour)
	}
}
