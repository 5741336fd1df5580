//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// Twelve workers share three keys through kills of the Raft leader and a partition, and cancel some of
// their calls. The leases outlast the test, so a grant that was left behind would stay visible.
func TestAcquireAnyThroughRaftFaults(t *testing.T) {
	t.Parallel()
	for _, standby := range []string{"redirect", "forward"} {
		t.Run(standby, func(t *testing.T) {
			t.Parallel()
			s := newNetnsCluster(t, 3, raftMode, noFailback, "HOLDFAST_NATIVE_STANDBY="+standby)
			s.assignDataDirs()
			leader := s.startStoppedNodes()
			pool := startPoolLoad(t, s.testCluster)
			isolate := func(n *node) {
				s.dropTo(n)
				s.dropFrom(n)
			}
			for _, fault := range []func(*node){(*node).kill, isolate, (*node).kill} {
				pool.awaitEveryWorker()
				fault(leader)
				s.awaitLeader(s.nodesExcept(leader)...)
				pool.awaitEveryWorker()
				s.heal()
				leader = s.startStoppedNodes()
			}
			pool.awaitEveryWorker()
			pool.stop()
			t.Logf("%d jobs, %d cancelled calls", pool.jobs.Load(), pool.cancelled.Load())
			if pool.cancelled.Load() == 0 {
				t.Error("no call was cancelled")
			}
			s.awaitLeader(s.nodes...).awaitState("every key to be free", func(st nodeState) bool { return st.Held == 0 && st.Waiters == 0 })
			for _, n := range s.nodes {
				if strings.Contains(n.proc.Log.Text(), "suspected deadlock") {
					t.Errorf("%s has suspected a deadlock", n.name)
				}
			}
		})
	}
}

// poolLoad is workers that each need any one of three devices, and have a client of their own.
type poolLoad struct {
	t               *testing.T
	devices         map[string]*device
	patientJobs     [12]atomic.Int64 // of each worker, from calls that it would not have cancelled
	jobs, cancelled atomic.Int64
	stop            func()
}

// device is what a key protects.
type device struct {
	inUse     sync.Mutex // guards lastToken
	lastToken uint64
}

func startPoolLoad(t *testing.T, s *testCluster) *poolLoad {
	p := &poolLoad{t: t, devices: map[string]*device{"dev/1": {}, "dev/2": {}, "dev/3": {}}}
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	p.stop = func() {
		cancel()
		workers.Wait()
	}
	for i := range p.patientJobs {
		// On a busy machine an election can outlast the default time for a release.
		c, err := client.New(s.nativeAddrs(), client.WithDialer(s.dial), client.WithOwner(fmt.Sprint("worker-", i)),
			client.WithReleaseRetry(harness.Timeout, 200*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		rnd := rand.New(rand.NewPCG(s.rand.Uint64(), 0))
		workers.Go(func() {
			for ctx.Err() == nil {
				if rnd.IntN(2) == 0 {
					p.runJob(ctx, c, randomDuration(rnd, 50*time.Millisecond))
				} else if p.runJob(ctx, c, time.Hour) {
					p.patientJobs[i].Add(1)
				}
			}
		})
	}
	t.Cleanup(p.stop)
	return p
}

// runJob uses one device, unless it has none after cancelAfter.
func (p *poolLoad) runJob(ctx context.Context, c *client.Client, cancelAfter time.Duration) (ran bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(cancelAfter, cancel).Stop()
	l, err := c.AcquireAny(ctx, []string{"dev/1", "dev/2", "dev/3"}, client.WithLease(10*time.Minute), client.WaitThroughOutages())
	if errors.Is(err, context.Canceled) {
		p.cancelled.Add(1)
		return false
	}
	if err != nil {
		p.t.Errorf("acquire: %v", err)
		return false
	}
	if d := p.devices[l.Key()]; d.inUse.TryLock() {
		if l.Token() <= d.lastToken {
			p.t.Errorf("%s: fencing token %d after %d", l.Key(), l.Token(), d.lastToken)
		}
		d.lastToken = l.Token()
		time.Sleep(5 * time.Millisecond) // the work
		d.inUse.Unlock()
	} else {
		p.t.Errorf("%s has two holders", l.Key())
	}
	if err := l.Release(ctx); err != nil {
		p.t.Errorf("release: %v", err)
	}
	p.jobs.Add(1)
	return true
}

// awaitEveryWorker fails if a worker starves.
func (p *poolLoad) awaitEveryWorker() {
	p.t.Helper()
	for i := range p.patientJobs {
		want := p.patientJobs[i].Load() + 2
		harness.Poll(p.t, fmt.Sprint("two more jobs of worker ", i), func() bool { return p.patientJobs[i].Load() >= want })
	}
}
