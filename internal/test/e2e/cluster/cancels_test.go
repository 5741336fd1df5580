//go:build linux

package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

var cancelCount = flag.Int("cancels", 4000, "how many acquires TestCancelsLeaveNothing cancels")

// Many acquires are cancelled at random moments around grants, expiries, switchovers and crashes.
// Afterwards every key is free, and no goroutine or file descriptor has leaked. The test counts the
// descriptors of the whole process, so it cannot run beside others.
func TestCancelsLeaveNothing(t *testing.T) {
	s := startCluster(t, 3, fastFailback, "HOLDFAST_REPLICATION=ack")
	before := openDescriptors(t)
	c, err := client.New(s.nativeAddrs(), client.WithDialer(s.dial))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	r := &cancelLoad{t: t, client: c}
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	end := sync.OnceFunc(func() {
		stop()
		workers.Wait()
	})
	defer end()
	for i := range 200 {
		workers.Go(func() { r.runWorker(ctx, rand.New(rand.NewPCG(uint64(i), 0))) })
	}
	failovers := 0
	for ; failovers < 4 || r.cancelled.Load() < int64(*cancelCount); failovers++ {
		n := s.nodes[0]
		if failovers%2 == 0 {
			n.kill()
		} else {
			n.stop()
		}
		s.awaitStable(s.nodes[1])
		r.awaitProgress()
		n.start()
		s.awaitStable(n)
		r.awaitProgress()
	}
	end()
	t.Logf("%d cancelled, %d granted, %d expired in use, in %d failovers", r.cancelled.Load(), r.granted.Load(), r.expired.Load(), failovers)

	// The client finishes pending releases and cancels in the background within five seconds.
	// Expiry cannot hide a leak: each lease is either much longer or only milliseconds.
	s.nodes[0].awaitState("every key to be free", func(st nodeState) bool { return st.Held == 0 && st.Waiters == 0 })
	if n := c.Status().Counters.LeftToLeases; n > 0 {
		t.Errorf("%d were left to their leases", n)
	}
	c.Close()
	s.httpClient.CloseIdleConnections()
	var after []string
	if !harness.Eventually(func() bool { after = openDescriptors(t); return len(after) <= len(before) }) { // some are closed in the background
		t.Fatalf("open: %q, before: %q", after, before)
	}
}

// cancelLoad acquires locks and cancels the acquires at random moments.
type cancelLoad struct {
	t                           *testing.T
	client                      *client.Client
	cancelled, granted, expired atomic.Int64
}

// awaitProgress blocks until 100 more acquires have been cancelled and 100 more granted.
func (r *cancelLoad) awaitProgress() {
	r.t.Helper()
	cancelled, granted := r.cancelled.Load()+100, r.granted.Load()+100
	harness.Poll(r.t, "100 more cancelled and 100 more granted acquires", func() bool {
		return r.cancelled.Load() >= cancelled && r.granted.Load() >= granted
	})
}

// runWorker raises its timeout after a cancel and lowers it after a grant, so that cancels race with
// grants on any machine. With fixed timeouts, the workers would overload a slow cluster: a cancel
// returns before the server has responded, and every grant would go to a cancelled acquire.
func (r *cancelLoad) runWorker(ctx context.Context, rnd *rand.Rand) {
	timeout := time.Millisecond
	for ctx.Err() == nil {
		err := r.acquireOnce(ctx, rnd, timeout)
		if err == nil {
			timeout = max(timeout/4, time.Millisecond)
		} else if errors.Is(err, context.Canceled) {
			timeout *= 2
		}
	}
}

// acquireOnce makes one acquire, cancels it at a random moment within timeout, and returns its error.
// One in eight has a lease that expires while the lock is in use, or before the grant arrives.
func (r *cancelLoad) acquireOnce(ctx context.Context, rnd *rand.Rand, timeout time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(time.Duration(rnd.Int64N(int64(timeout))), cancel).Stop()
	lease, hold := 10*time.Minute, time.Duration(rnd.Int64N(int64(2*time.Millisecond)))
	brief := rnd.IntN(8) == 0
	if brief {
		lease = time.Duration(1+rnd.IntN(10)) * time.Millisecond
		hold = 2 * lease
	}
	acquire := r.client.Acquire
	if rnd.IntN(4) == 0 {
		acquire = r.client.TryAcquire
	}
	l, err := acquire(ctx, fmt.Sprintf("key/%d", rnd.IntN(50)), client.WithLease(lease))
	switch {
	case err == nil:
		r.granted.Add(1)
		time.Sleep(hold)
		switch err := l.Release(ctx); {
		case err == nil:
		case brief && errors.Is(err, client.ErrNotHeld):
			r.expired.Add(1)
		default:
			r.t.Errorf("release: %v", err)
		}
	case errors.Is(err, context.Canceled):
		r.cancelled.Add(1)
	case errors.Is(err, client.ErrNotAcquired):
	default:
		r.t.Errorf("acquire: %v", err)
	}
	return err
}

// openDescriptors returns the targets of this process's open file descriptors.
func openDescriptors(t *testing.T) (links []string) {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, fd := range open {
		if link, err := os.Readlink("/proc/self/fd/" + fd.Name()); err == nil { // skips the descriptor that ReadDir used
			links = append(links, link)
		}
	}
	return links
}
