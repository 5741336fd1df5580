package belief

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// One client keeps 100,000 locks alive through a crash of the leader, for several leases. That takes
// hardly more goroutines than the idle client and the nodes, which share this process.
func TestManyLocksSurviveAFailover(t *testing.T) {
	harness.Slow(t)
	const lease, mostAddedGoroutines = 9 * sec, 10
	keys := make([]string, 100_000)
	for i := range keys {
		keys[i] = fmt.Sprint("key-", i)
	}
	synctest.Test(t, func(t *testing.T) {
		w, stop := newWorld(defaultSetup(), newLockedRand(1), io.Discard)
		defer stop()
		w.withLock(func() { w.untapped = true })
		c := w.connect(w.newHost(), "via-list", newLockedRand(1))
		defer c.Close()
		time.Sleep(5 * sec) // the cluster forms, and the client connects
		idle := countGoroutines()
		held, err := c.AcquireAll(context.Background(), keys, client.WithLease(lease), client.WithAutoExtend())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease / 4)
		w.crash(w.activeProcess(), 3*sec)
		peak := 0
		for began := time.Now(); time.Since(began) < lease+sec; time.Sleep(10 * ms) {
			peak = max(peak, countGoroutines())
		}
		if lost := c.Status().Counters.Lost; lost != 0 || w.activeProcess().node.Status().Stats.Held != len(held) {
			t.Errorf("%d locks lost; the server has %d", lost, w.activeProcess().node.Status().Stats.Held)
		}
		if t.Logf("%d goroutines when idle, and at most %d", idle, peak); peak > idle+mostAddedGoroutines {
			t.Errorf("want at most %d more", mostAddedGoroutines)
		}
	})
}

func countGoroutines() int {
	synctest.Wait() // the count can be off by dozens while other goroutines start or end
	return runtime.NumGoroutine()
}
