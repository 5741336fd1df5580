package redislocks

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"holdfast/client/holdfasttest/rafttest"
	"holdfast/internal/test/harness"
)

var faultRounds = flag.Int("fault-rounds", 0, "further partitions and leader crashes in TestFailover/proxy")

// grantsPerStep is how many grants each pool must get before the test goes on.
const grantsPerStep = 20

// hold is the time for which a worker believed that it had the lock, in seconds of the machine's
// monotonic clock.
type hold struct{ from, to float64 }

// pool is a running testdata/pool.py.
type pool struct {
	mu    sync.Mutex
	holds []hold
}

func startPool(t *testing.T, addr string) *pool {
	command := inPython("pool.py", redisURL(addr))(t)
	cmd := exec.Command(command[0], command[1:]...)
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	harness.Start(t, cmd)
	p := new(pool)
	reading.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			var h hold
			if _, err := fmt.Sscan(lines.Text(), &h.from, &h.to); err != nil {
				t.Errorf("%q: %v", lines.Text(), err)
			}
			p.mu.Lock()
			p.holds = append(p.holds, h)
			p.mu.Unlock()
		}
	})
	return p
}

func (p *pool) snapshot() []hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.holds)
}

func awaitGrants(t *testing.T, pools ...*pool) {
	t.Helper()
	for _, p := range pools {
		before := len(p.snapshot())
		harness.Poll(t, "grants", func() bool { return len(p.snapshot()) >= before+grantsPerStep })
	}
}

// countOverlaps returns how many grants began while another worker held the lock.
func countOverlaps(t *testing.T, pools ...*pool) (n int) {
	var all []hold
	for _, p := range pools {
		all = append(all, p.snapshot()...)
	}
	slices.SortFunc(all, func(a, b hold) int { return cmp.Compare(a.from, b.from) })
	var heldUntil float64
	for _, h := range all {
		if h.from < heldUntil {
			n++
		}
		heldUntil = max(heldUntil, h.to)
	}
	t.Logf("%d of %d grants overlap another", n, len(all))
	return n
}

// Workers share one lock. The primary is partitioned from the other nodes, with one pool of workers
// connected to it. Another node takes over, and a second pool starts there.
func TestFailover(t *testing.T) {
	t.Parallel()
	pythonLibraries(t)
	t.Run("redis", func(t *testing.T) {
		primary, replicaAddr := startRedis(t), startRedis(t)
		link, cut := startRelay(t, primary)
		host, port, _ := net.SplitHostPort(link)
		replica := connect(t, replicaAddr)
		if err := replica.Do(t.Context(), "replicaof", host, port).Err(); err != nil {
			t.Fatal(err)
		}
		harness.Poll(t, "the replica", func() bool { return strings.Contains(replica.Info(t.Context()).Val(), "master_link_status:up") })
		first := startPool(t, primary)
		awaitGrants(t, first)
		if countOverlaps(t, first) != 0 {
			t.Fatal("the lock was granted twice without a fault")
		}
		cut()
		if err := replica.Do(t.Context(), "replicaof", "no", "one").Err(); err != nil {
			t.Fatal(err)
		}
		second := startPool(t, replicaAddr)
		awaitGrants(t, second, first)
		if countOverlaps(t, first, second) == 0 {
			t.Error("Redis never granted the lock twice, so this test shows nothing")
		}
	})
	t.Run("proxy", func(t *testing.T) {
		cluster := rafttest.NewCluster(t, 3)
		first := startPool(t, startProxy(t, cluster))
		awaitGrants(t, first)
		cluster.Partition()
		second := startPool(t, startProxy(t, cluster))
		awaitGrants(t, second, first)
		cluster.Heal()
		for range *faultRounds {
			cluster.KillActive()
			awaitGrants(t, first, second)
			cluster.Restart()
			cluster.Partition()
			awaitGrants(t, first, second)
			cluster.Heal()
		}
		awaitGrants(t, first, second)
		if countOverlaps(t, first, second) != 0 {
			t.Error("the lock was granted twice")
		}
	})
}
