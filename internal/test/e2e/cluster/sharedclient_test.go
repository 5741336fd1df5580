//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// sharedClientLoad is a set of goroutines that hold, wait for and extend locks through one Client.
// Whatever happens to the nodes, none may see an error, lose a lock or share one, and waiters must
// be granted in FIFO order.
type sharedClientLoad struct {
	t       *testing.T
	cluster *testCluster
	client  *client.Client
	stop    chan struct{} // closed to stop all workers
	workers sync.WaitGroup
	cycles  atomic.Int64 // acquire-release cycles of the contending workers

	grantOrder []int // waiter indexes, in the order of their grants
}

const (
	queuedWorkers     = 60 // wait for one key throughout the test
	holdingWorkers    = 60 // each hold and extend a private key; every third uses auto-extend
	contendingWorkers = 80 // repeatedly acquire, extend and release
	sharedKeys        = 10 // keys that the contending workers share
	tryingWorkers     = 20 // repeatedly try-acquire and release a private key
)

func startSharedClientLoad(t *testing.T, s *testCluster) *sharedClientLoad {
	t.Helper()
	c, err := client.New(s.nativeAddrs(), client.WithDialer(s.dial))
	if err != nil {
		t.Fatal(err)
	}
	w := &sharedClientLoad{t: t, cluster: s, client: c, stop: make(chan struct{})}
	t.Cleanup(func() { c.Close() })
	first, err := c.Acquire(t.Context(), "line", client.WithLease(longLease))
	if err != nil {
		t.Fatal(err)
	}
	w.enqueueWaiters()
	w.workers.Go(func() { // holds the queued key until the workload stops
		<-w.stop
		w.checkNoError("release the head of the line", first.Release(context.Background()))
	})
	for i := range holdingWorkers {
		w.workers.Go(func() { w.holdUntilStopped(fmt.Sprintf("kept/%d", i), i%3 == 0) })
	}
	holders := make([]atomic.Int64, sharedKeys)
	for i := range contendingWorkers {
		w.workers.Go(func() { w.contendForKey(fmt.Sprintf("taken/%d", i%sharedKeys), &holders[i%sharedKeys]) })
	}
	for i := range tryingWorkers {
		w.workers.Go(func() { w.tryRepeatedly(fmt.Sprintf("tried/%d", i)) })
	}
	return w
}

func (load *sharedClientLoad) checkNoError(what string, err error) bool {
	if err != nil {
		load.t.Errorf("%s: %v", what, err)
	}
	return err == nil
}

// enqueueWaiters starts the waiters one at a time, so that their queue order is known.
func (load *sharedClientLoad) enqueueWaiters() {
	load.t.Helper()
	var mu sync.Mutex
	for i := range queuedWorkers {
		load.workers.Go(func() {
			l, err := load.client.Acquire(context.Background(), "line", client.WithLease(longLease))
			if !load.checkNoError(fmt.Sprintf("join the queue at position %d", i), err) {
				return
			}
			mu.Lock()
			load.grantOrder = append(load.grantOrder, i)
			mu.Unlock()
			load.checkNoError("release the line", l.Release(context.Background()))
		})
		load.cluster.nodes[0].awaitState("one more waiter", func(st nodeState) bool { return st.Waiters == i+1 })
	}
}

// sleepOrStop waits for one workerInterval and reports whether the workload was stopped.
func (load *sharedClientLoad) sleepOrStop() bool {
	select {
	case <-load.stop:
		return true
	case <-time.After(workerInterval):
		return false
	}
}

// holdUntilStopped holds key until the workload stops.
func (load *sharedClientLoad) holdUntilStopped(key string, autoExtend bool) {
	opts := []client.AcquireOption{client.WithLease(harness.Timeout)}
	if autoExtend {
		opts = append(opts, client.WithAutoExtend(), client.WithContended(func(*client.Lock, int) { load.t.Errorf("%s: reported as contended, but it has no waiter", key) }))
	}
	l, err := load.client.Acquire(context.Background(), key, opts...)
	if !load.checkNoError("acquire "+key, err) {
		return
	}
	for !load.sleepOrStop() {
		if !autoExtend && !load.checkNoError("extend "+key, l.Extend(context.Background(), harness.Timeout)) || !load.checkNoError("hold "+key, l.Err()) {
			return
		}
	}
	load.checkNoError("release "+key, l.Release(context.Background()))
}

// contendForKey acquires key repeatedly. The workers store the current holder's token in holder, to
// detect a second holder.
func (load *sharedClientLoad) contendForKey(key string, holder *atomic.Int64) {
	for !load.sleepOrStop() {
		err := load.client.Do(context.Background(), key, func(ctx context.Context, l *client.Lock) error {
			if other := holder.Swap(int64(l.Token())); other != 0 {
				return fmt.Errorf("%d holds it as well", other)
			}
			defer holder.Store(0)
			return errors.Join(l.Extend(ctx, time.Minute), ctx.Err())
		}, client.WithLease(time.Minute))
		if !load.checkNoError("take "+key, err) {
			return
		}
		load.cycles.Add(1)
	}
}

// tryRepeatedly try-acquires and releases key, which must be free each time.
func (load *sharedClientLoad) tryRepeatedly(key string) {
	for !load.sleepOrStop() {
		l, err := load.client.TryAcquire(context.Background(), key, client.WithLease(time.Minute))
		if !load.checkNoError("try "+key, err) || !load.checkNoError("give back "+key, l.Release(context.Background())) {
			return
		}
	}
}

// awaitCycles blocks until the contending workers have completed n more cycles.
func (load *sharedClientLoad) awaitCycles(n int64) {
	load.t.Helper()
	want := load.cycles.Load() + n
	harness.Poll(load.t, fmt.Sprint(n, " more grants"), func() bool { return load.cycles.Load() >= want })
}

// finishAndCheck stops the workers, and checks the grant order and that no locks or waiters remain.
func (load *sharedClientLoad) finishAndCheck(active *node) {
	load.t.Helper()
	close(load.stop)
	load.workers.Wait()
	if len(load.grantOrder) != queuedWorkers {
		load.t.Errorf("%d of %d waiters were granted", len(load.grantOrder), queuedWorkers)
	}
	for i, waiter := range load.grantOrder {
		if i != waiter {
			load.t.Errorf("grants out of order: %v", load.grantOrder)
			break
		}
	}
	if st := active.state(); st.Held != 0 || st.Waiters != 0 {
		load.t.Errorf("%d locks and %d waiters are left", st.Held, st.Waiters)
	}
	n := load.client.Status().Counters
	load.t.Logf("%d grants, %d extensions, %d redirects, %d retries", n.Grants, n.Extensions, n.Redirects, n.Retries)
}

// Every node is restarted in turn while about 200 goroutines share one Client.
func TestRollingRestartUnnoticed(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, fastFailback)
	w := startSharedClientLoad(t, s)
	w.awaitCycles(200)
	for _, i := range []int{2, 1, 0} {
		n := s.nodes[i]
		if code := n.stop(); code != 0 {
			t.Errorf("%s: exit code %d", n.name, code)
		}
		w.awaitCycles(100)
		n.start()
		s.awaitStable(s.nodes[0])
		w.awaitCycles(100)
	}
	w.finishAndCheck(s.nodes[0])
}
