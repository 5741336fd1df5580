package sim

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
)

// A node that returns from a pause sends its state, which would take 20 s, only if its successor lacks some of it.
func TestReturnFromAPause(t *testing.T) {
	playSlowScripts(t, map[string]string{
		"it steps down at once": "3; backlog; run 1s; narrow 0; pause 0; run 3s; resume 0; run 500ms; active 1; grant",
		"also of two nodes":     "2; backlog; run 1s; narrow 0; pause 0; run 3s; resume 0; run 500ms; active 1; grant",
	})
}

// onThreeNodes runs a test on some clusters of three, of which n0 is active and all are in sync.
func onThreeNodes(t *testing.T, test func(s *simulation, n0, n1 *process)) {
	for seed := *firstSeed; seed < *firstSeed+min(*seedCount, 30); seed++ {
		s := newSimulation(seed)
		if len(s.world.nodes) != 3 {
			continue
		}
		playSlowScript(s, "run 1s")
		test(s, s.world.nodes[0], s.world.nodes[1])
		if t.Failed() || s.checker.violation != "" {
			t.Fatalf("seed %d: %s", seed, s.checker.violation)
		}
	}
}

func (s *simulation) isolateFirstNode() {
	s.setCutBothWays(0, 1, true)
	s.setCutBothWays(0, 2, true)
}

func TestOnlyAnAnsweredGrantCountsAsSuperseded(t *testing.T) {
	deploy := locks.Command{Op: locks.OpAcquire, Key: []byte("deploy"), Lease: time.Hour}
	for name, c := range map[string]struct {
		isolated   time.Duration // for so long before n0 crashes
		releases   bool          // n0 takes a release instead of an acquire
		handsOver  bool          // n1 passes the active role on before n0 returns
		crashesToo bool          // n1 does
		want       uint64
	}{
		"an unanswered grant":                {isolated: 300 * time.Millisecond},
		"also for the next active node":      {isolated: 300 * time.Millisecond, handsOver: true},
		"also after another crash":           {isolated: 300 * time.Millisecond, crashesToo: true},
		"an unanswered release":              {isolated: 300 * time.Millisecond, releases: true},
		"a grant that was answered, if late": {isolated: 6 * time.Second, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			onThreeNodes(t, func(s *simulation, n0, n1 *process) {
				request := deploy
				if c.releases {
					request = locks.Command{Op: locks.OpRelease, Key: deploy.Key, Token: s.submitOnce(n0, deploy).Token}
				}
				s.isolateFirstNode()
				s.world.submit(n0, request)
				s.world.run(c.isolated)
				n0.crash()
				s.world.run(4 * time.Second)
				if !c.releases && s.submitOnce(n1, deploy).Code != locks.Granted {
					t.Error("n1 has not granted the key")
				}
				if c.handsOver {
					n1.node.Switchover(s.world.nodes[2].node.Status().Name)
					n1.finishStep()
					s.world.run(time.Second)
				}
				if c.crashesToo {
					n1.crash()
					s.world.run(4 * time.Second)
					n1.start()
				}
				s.world.healAll()
				n0.start()
				s.world.run(10 * time.Second)
				var got uint64
				for _, p := range s.world.nodes {
					got += p.node.Metrics().Superseded
				}
				if got != c.want || !n0.machine.Synced() {
					t.Errorf("%d grants count as superseded, want %d; n0 is in sync: %v", got, c.want, n0.machine.Synced())
				}
			})
		})
	}
}

// n0 has answered with n2's acknowledgement, and n1 has taken over without either.
func TestGrantThatOnlyALostStandbyHadCountsAsSuperseded(t *testing.T) {
	deploy := locks.Command{Op: locks.OpAcquire, Key: []byte("deploy"), Lease: time.Hour}
	onThreeNodes(t, func(s *simulation, n0, n1 *process) {
		s.setCutBothWays(0, 1, true)
		s.setCutBothWays(2, 1, true)
		first := s.submitOnce(n0, deploy)
		n0.crash()
		s.world.nodes[2].crash()
		s.world.run(4 * time.Second)
		second := s.submitOnce(n1, deploy)
		s.world.healAll()
		n0.start()
		s.world.run(10 * time.Second)
		if got := n1.node.Metrics().Superseded; got != 1 || first.Code != locks.Granted || second.Code != locks.Granted {
			t.Errorf("%d grants count as superseded after the responses %v and %v", got, first.Code, second.Code)
		}
	})
}

func TestNodeThatHoldsRequestsBackIsNotReady(t *testing.T) {
	onThreeNodes(t, func(s *simulation, n0, n1 *process) {
		s.isolateFirstNode()
		s.world.run(5 * time.Second)
		s.world.submitBacklog(n1, 240, time.Hour)
		s.world.run(time.Second)
		s.world.setBandwidth(n0, 3*pullBytes)
		s.world.healAll()
		var line string
		for range 80 {
			s.world.run(50 * time.Millisecond)
			if _, c := n0.node.Observe(); c.Has(c.Observer, membership.Frozen) && !c.Passes(c.Observer, membership.Ready) {
				line = c.Failures(c.Observer, membership.Ready)[0].String()
			}
		}
		if !strings.Contains(line, "holds all requests back while it waits for the merge of the state of ") {
			t.Errorf("n0 reports %q", line)
		}
	})
}
