package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/replica"
)

// The scripts of this file start with a number of nodes, of which n0 is active and all are in sync.
// They have the steps of TestRestartOfAllNodes, and these:
//
//	narrow N, clog N, widen N   limit the links of those nodes; on a clogged one, heartbeats time out
//	backlog                     the active node grants what takes 20 s to cross a narrow link
//	kill N                      crash, without advancing the clock
//	full N                      fill those disks
//	active N                    only this node is active
//	steady D                    advance the clock, and the active node must not freeze or change meanwhile
func TestLaggingSuccessor(t *testing.T) {
	const n1Lags = "narrow 1; backlog; grant; kill 0; "
	playSlowScripts(t, map[string]string{
		"the newest standby serves":           "3; " + n1Lags + "safe 1200ms; active 2",
		"also before the other is in sync":    "3; " + n1Lags + "safe 3500ms; grant",
		"failback waits until it is":          "3; " + n1Lags + "safe 1200ms; steady 10s; widen 1; safe 6s; active 1; grant",
		"a short lag is fetched":              "3; narrow 1; grant; grant; kill 0; safe 500ms; active 1",
		"a lagging third node is not awaited": "3; narrow 2; backlog; grant; kill 0; safe 50ms; active 1; run 2s; grant",
		"the last node still serves":          "3; " + n1Lags + "safe 1200ms; kill 2; run 100ms; active 1; grant",
		"also if the other dies first":        "3; " + n1Lags + "safe 900ms; kill 2; run 100ms; active 1; grant",
		"the crashed node returns":            "3; " + n1Lags + "start 0; safe 3s; grant",
		"the fetch clogs the link":            "3; narrow 1; backlog; grant; kill 0; clog 1; safe 20s; active 2",
		"three of five lag":                   "5; narrow 123; backlog; grant; kill 0; safe 3500ms; active 4",
		"the second of five catches up":       "5; " + n1Lags + "safe 1200ms; active 2; grant",
		"the newest of five dies too":         "5; narrow 12; backlog; grant; kill 0; safe 1500ms; kill 3; safe 1s; active 4",
		"the newest one cannot serve":         "3; narrow 1; backlog; grant; full 2; kill 0; safe 40s; active 1",
	})
}

func playSlowScripts(t *testing.T, scripts map[string]string) {
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			size, steps, _ := strings.Cut(script, "; ")
			for seed := *firstSeed; seed < *firstSeed+min(*seedCount, 60); seed++ {
				s := newSimulation(seed)
				if strconv.Itoa(len(s.world.nodes)) != size {
					continue
				}
				if *singleSeed == seed {
					s.enableTrace()
				}
				playSlowScript(s, steps)
				if s.checker.violation != "" {
					t.Fatalf("seed %d (scenario): %s\n%s", seed, s.checker.violation, strings.Join(s.trace, "\n"))
				}
			}
		})
	}
}

func playSlowScript(s *simulation, steps string) {
	w, defaults := s.world, replica.DefaultConfig()
	clear(w.clockSkews)
	w.usesJournal, w.keepsTokenMark, w.keyUsages = true, true, nil
	w.cfg.Ack, w.cfg.RestartWait, w.cfg.FailbackDelay = true, defaults.RestartWait, defaults.FailbackDelay
	w.cfg.LogBytes, w.chunkSize = 1<<20, 1000
	w.latency = func() time.Duration { return time.Millisecond }
	startAll(w.nodes)
	w.run(3 * time.Second)
	r := slowScript{restartScript{simulation: s}}
	for step := range strings.SplitSeq(steps, "; ") {
		if !r.play(step) {
			s.checker.fail("%q fails", step)
		}
	}
}

type slowScript struct{ restartScript }

func (r *slowScript) play(step string) bool {
	verb, arg, _ := strings.Cut(step, " ")
	w, active := r.world, r.activeNodes()
	switch verb {
	case "narrow", "clog", "widen":
		rate := map[string]int{"narrow": 3 * pullBytes, "clog": pullBytes / 4}[verb]
		r.forEach(arg, func(p *process) { w.setBandwidth(p, rate) })
	case "backlog":
		for range 240 {
			r.granted = append(r.granted, "backlog")
		}
		r.submitBacklog(active[0], 240, time.Hour)
	case "kill":
		r.forEach(arg, (*process).crash)
	case "full":
		r.forEach(arg, func(p *process) { p.journal.fillDisk() })
	case "active":
		return len(active) == 1 && strconv.Itoa(active[0].rank) == arg
	case "steady":
		d, _ := time.ParseDuration(arg)
		return len(active) == 1 && r.runWhileServing(active[0], d)
	default:
		return r.restartScript.play(step)
	}
	return true
}

func (r *slowScript) forEach(ranks string, do func(*process)) {
	for _, digit := range ranks {
		do(r.world.nodes[digit-'0'])
	}
}

func (r *slowScript) runWhileServing(p *process, d time.Duration) bool {
	for range d / time.Millisecond {
		r.world.run(time.Millisecond)
		if p.machine.Role() != replica.Active || p.machine.Frozen() {
			return false
		}
	}
	return true
}
