//go:build linux

package cluster

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
)

const (
	timePerDraw   = 12 * time.Second // roughly, with the cluster's start and its recovery
	faultsPerDraw = 6 * time.Second
)

var relayDuration = flag.Duration("relay-for", timePerDraw, "how long TestOneHolderThroughRelays injects faults")

// No two clients believe that they hold a key at the same time. This is the check of
// internal/test/belief, in real time, for the Python, JavaScript and Java clients and holdfast run.
//
// One Raft cluster with fixed settings runs throughout. Beside it, short-lived clusters draw their
// settings, route, uses and faults, each from the next seed. To run one of those with the same draws,
// though not the same timing:
//
//	TEST_SEED=N go test ./internal/test/e2e/cluster -run 'TestOneHolderThroughRelays/seed'
func TestOneHolderThroughRelays(t *testing.T) {
	t.Parallel()
	harness.Need(t, "python3", "node")
	javaHolder(t)            // before any cluster runs
	var fixed sync.WaitGroup // t.Parallel would make the two parts wait for other tests
	defer fixed.Wait()
	starting, started := context.WithCancel(t.Context())
	fixed.Go(func() {
		defer started()
		t.Run("fixed", func(t *testing.T) { testFixedCluster(t, started) })
	})
	<-starting.Done() // two clusters that start at once would delay the longer part
	first := testseed.Value(t)
	for i := range uint64(max(1, *relayDuration/timePerDraw)) {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) { testDrawnCluster(t, first+i) })
	}
}

func testFixedCluster(t *testing.T, started func()) {
	c := startRelayedCluster(t, testseed.Rand(t), draws{"mode": "raft", "REATTACH_GRACE": "2s", "route": "list", "bound": "on"})
	harness.Poll(t, "every kind of program to hold a lock", func() bool {
		n := c.holds.grants()
		return n["Python 1"]+n["Python 2"] > 0 && n["JavaScript 1"]+n["JavaScript 2"] > 0 && n["Java 1"]+n["Java 2"] > 0 &&
			n["run 2"] > 0 // that one has three keys
	})
	started()
	for end, round := time.Now().Add(*relayDuration), 1; time.Now().Before(end); round++ {
		pick(c.rand, c.relays...).injectFault(c.rand, randomDuration(c.rand, 5*time.Second))
		if round%16 == 0 {
			c.awaitLeader(c.nodes...).kill()
			c.startStoppedNodes()
		}
		time.Sleep(randomDuration(c.rand, time.Second))
		c.holds.checkNoOverlap()
	}

	t.Log("every node loses its log while leases are running")
	c.killAll()
	for _, n := range c.nodes {
		n.removeData("raft")
		n.start()
	}
	time.Sleep(3 * time.Second)
	c.holds.checkNoOverlap()
	t.Log("grants that were reported as held:", c.holds.grants())
}

func testDrawnCluster(t *testing.T, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 11)) // with 11, the default seed draws priority mode, forwarding and every fault
	d := randomDraws(rnd)
	t.Logf("TEST_SEED=%d draws %v", seed, d)
	c := startRelayedCluster(t, rnd, d)
	if !d.on("lossy") {
		defer c.holds.checkNoOverlap()
	}
	c.awaitGrants("before the faults", c.probes, 1, nil)

	for end, round := time.Now().Add(faultsPerDraw), 0; time.Now().Before(end); round++ {
		if d.on("stall") {
			pick(rnd, c.relays...).injectFault(rnd, min(randomDuration(rnd, 5*time.Second), time.Until(end)))
		}
		if kinds := d.enabled(nodeFaultKinds...); len(kinds) > 0 && round%2 == 0 {
			c.injectNodeFault(pick(rnd, kinds...), min(randomDuration(rnd, 3*time.Second), time.Until(end)))
		}
		time.Sleep(min(randomDuration(rnd, time.Second), time.Until(end)))
	}

	// A client's first grant may be an old one that a fault has delayed. Each job has a new client.
	before := c.holds.grants()
	c.awaitGrants("after the faults", c.probes, 2, before)
	c.awaitGrants("after the faults", c.jobs, 1, before)
	t.Log("grants that were reported as held:", len(c.holds.snapshot()))
}

// awaitGrants waits until each of the holders has reported n more grants than in before.
func (c *relayedCluster) awaitGrants(when string, holders []string, n int, before map[string]int) {
	c.t.Helper()
	waiting := slices.Clone(holders)
	if !harness.Eventually(func() bool {
		now := c.holds.grants()
		waiting = slices.DeleteFunc(waiting, func(h string) bool { return now[h] >= before[h]+n })
		return len(waiting) == 0
	}) {
		c.t.Fatalf("not served %s, within %v: %q", when, harness.Timeout, waiting)
	}
}
