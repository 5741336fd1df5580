//go:build linux

package cluster

import (
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
)

// transientFaults lists temporary faults for a three-node cluster. Each function injects its fault
// at node i and returns a function that ends it.
var transientFaults = []struct {
	name  string
	begin func(w *netnsCluster, i int) (end func())
}{
	{"cut off", func(w *netnsCluster, i int) func() {
		w.dropBothWays(i, (i+1)%3)
		w.dropBothWays(i, (i+2)%3)
		return w.heal
	}},
	{"deaf to the next", func(w *netnsCluster, i int) func() {
		w.dropIncoming(i, (i+1)%3)
		return w.heal
	}},
	{"paused", func(w *netnsCluster, i int) func() {
		w.nodes[i].pause()
		return w.nodes[i].resume
	}},
	{"killed", func(w *netnsCluster, i int) func() {
		w.nodes[i].kill()
		return w.nodes[i].start
	}},
	{"stopped", func(w *netnsCluster, i int) func() {
		w.nodes[i].stop()
		return w.nodes[i].start
	}},
	{"killed while the others do not hear each other", func(w *netnsCluster, i int) func() {
		w.dropBothWays((i+1)%3, (i+2)%3)
		w.nodes[i].kill()
		return func() {
			w.heal()
			w.nodes[i].start()
		}
	}},
}

func (w *netnsCluster) dropBothWays(i, j int) {
	w.dropIncoming(i, j)
	w.dropIncoming(j, i)
}

// These are the longest acceptable gaps, with and without -strict. A failover takes up to 1.5 s,
// whereas a key reserved for a client that never returns is blocked for the grace period (up to 5
// s) or a whole lease. Failovers are slower on a busy machine, so the looser limit catches only the
// worst cases; the rest need -strict and many rounds.
const (
	maxGapStrict = 3 * time.Second
	maxGapBusy   = 4 * time.Second
)

// Faults follow each other soon after the previous failback and merge. The key is never reserved
// for a client that was already served, or whose release reached only another node.
func TestGapUnderRepeatedFaults(t *testing.T) {
	t.Parallel()
	rnd := testseed.Rand(t)
	w := newNetnsCluster(t, 3)
	w.start()
	a := startGapMeter(t, w.testCluster)
	limit := maxGapBusy
	if *strictTiming {
		limit = maxGapStrict
	}
	for range *measureRounds {
		fault, i, d := transientFaults[rnd.IntN(len(transientFaults))], rnd.IntN(3), time.Duration(rnd.IntN(2500))*time.Millisecond
		a.reset()
		end := fault.begin(w, i)
		time.Sleep(d)
		end()
		time.Sleep(time.Second + time.Duration(rnd.IntN(1500))*time.Millisecond)
		gap := a.gapUntilNextGrant()
		t.Logf("%s %s for %v: %v without a grant", w.nodes[i].name, fault.name, d, gap.Round(time.Millisecond))
		harness.AtMost(t, "the gap in service", gap, limit)
	}
}
