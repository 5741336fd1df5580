package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/quorum"
	"holdfast/internal/test/harness"
)

// TestDistanceBeyondTheDefaults runs every event of a distantRun in both modes, with five times the
// longest round trip and five times the failure-detection timeout.
func TestDistanceBeyondTheDefaults(t *testing.T) {
	events := slices.Compact(slices.Clone(distantEvents))
	play := func(t *testing.T, seed uint64, w *world, nodes []*process, trace *[]string) {
		const scale = 5
		d := distantRun{w, rand.New(rand.NewPCG(seed, 12)), nodes}
		w.cfg.FailureTimeout, w.cfg.StartGrace, w.cfg.Heartbeat = scale*time.Second, 2*scale*time.Second, 500*time.Millisecond
		w.spreadSites(d.rand, len(nodes), scale*maxRoundTrip)
		startAll(nodes)
		for _, event := range events {
			d.play(event)
		}
		if w.checker.violation != "" {
			t.Fatalf("seed %d (distant): %s\n%s", seed, w.checker.violation, strings.Join(*trace, "\n"))
		}
	}
	seeds := min(*seedCount, 6)
	if harness.Sample(t) {
		seeds = 2
	}
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		s := newSimulation(seed)
		s.world.nodes, s.world.cfg.Names = s.world.nodes[:min(len(s.world.nodes), 3)], s.world.cfg.Names[:min(len(s.world.nodes), 3)]
		s.world.cfg.Ack, s.world.keyUsages, s.checker.forbidsSplitBrain = true, nil, true
		clear(s.world.clockSkews)
		c := newRaftCluster(seed, 3)
		c.raftConfig = quorum.Config{}
		if *singleSeed == seed {
			s.enableTrace()
			c.enableTrace()
		}
		play(t, seed, s.world, s.world.nodes, &s.trace)
		play(t, seed, c.world, c.listedNodes(), &c.trace)
	}
}

// With two voters at each of two sites, a candidate needs a distant vote, and each site has a candidate.
func TestDistantVotersDoNotSplitTheVote(t *testing.T) {
	for seed := uint64(1); seed <= 8; seed++ {
		c := newRaftCluster(seed, 5)
		c.setLatencies(10*time.Millisecond, 10*time.Millisecond)
		copy(c.sites[:], []time.Duration{maxRoundTrip / 4, 0, maxRoundTrip / 2, maxRoundTrip / 2, 0})
		leader := c.awaitHealthy()
		leader.crash()
		if c.awaitNewLeader(leader, 5*maxRoundTrip); c.checker.violation != "" {
			t.Fatalf("seed %d (distant): %s", seed, c.checker.violation)
		}
	}
}
