package sim

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

// The scripts of this file start with a number of nodes, of which n0 is active and all are in sync.
// They have the steps of TestRestartOfAllNodes, and these:
//
//	narrow N, clog N, widen N   limit the links of those nodes; on a clogged one, heartbeats time out
//	backlog                     the active node grants what takes 20 s to cross a narrow link
//	kill N                      crash, without advancing the clock
//	full N                      fill those disks
//	disk N D                    each fsync of those nodes takes D; 0s repairs them
//	stall N D                   those disks hang for D, and the clock advances by that
//	load D                      advance the clock, with a request every 50 ms
//	quiet D                     load and steady
//	held D                      a request gets no response for D
//	slowdisks N                 every running node reports exactly these disks as slow
//	active N                    only this node is active
//	steady D                    advance the clock, and the active node must not freeze or attempt a switchover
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

func TestSlowDisk(t *testing.T) {
	const n0Leaves = "disk 0 2s; load 1200ms; active 1; "
	playSlowScripts(t, map[string]string{
		"one long write":                        "3; " + n0Leaves + "slowdisks 0; grant",
		"a disk that hangs":                     "3; disk 0 1h; load 1200ms; active 1; grant; quiet 20s; grant",
		"seconds of slow writes":                "3; disk 0 300ms; quiet 2500ms; load 1s; active 1; grant",
		"also without requests":                 "3; disk 0 300ms; load 50ms; run 6s; active 1",
		"brief stalls":                          "3; stall 0 800ms; quiet 1s; stall 0 800ms; quiet 1s; stall 0 800ms; quiet 1s; stall 0 800ms; quiet 15s; active 0; slowdisks",
		"a single slow write":                   "3; disk 012 300ms; load 50ms; run 100ms; disk 012 0s; run 500ms; slowdisks; quiet 5s; slowdisks",
		"a pause is no slow write":              "3; disk 0 50ms; load 50ms; pause 0; run 2s; resume 0; disk 0 0s; run 7s; active 0",
		"no failback to a slow disk":            "3; " + n0Leaves + "quiet 30s",
		"nor to an idle one":                    "3; " + n0Leaves + "steady 60s; slowdisks 0",
		"nor after its restart":                 "3; " + n0Leaves + "crash 0; start 0; steady 60s",
		"nor to one that turns slow while idle": "3; crash 0; start 0; run 1s; disk 0 2s; steady 60s",
		"failback once it is sound":             "3; " + n0Leaves + "disk 0 0s; steady 9s; run 1500ms; active 0; slowdisks",
		"a slow standby is not picked":          "3; disk 1 200ms; load 1s; disk 0 2s; load 1200ms; active 2",
		"nor at a shutdown":                     "3; disk 1 200ms; load 1s; stop 0; active 2",
		"nor after a crash":                     "3; disk 1 2s; grant; run 600ms; kill 0; safe 50ms; active 2",
		"unless it is the last":                 "3; disk 1 2s; grant; run 600ms; kill 0; safe 50ms; kill 2; safe 50ms; active 1",
		"or has what the other cannot fetch":    "3; narrow 2; backlog; grant; disk 1 2s; load 700ms; kill 0; safe 1200ms; active 1",
		"two slow standbys of five":             "5; disk 12 2s; grant; run 600ms; kill 0; safe 50ms; active 3; grant",
		"a slow standby delays nothing":         "3; disk 1 2s; quiet 10s; grant; slowdisks 1",
		"all disks are slow":                    "3; disk 012 2s; quiet 30s; slowdisks 012",
		"the only standby is awaited":           "2; disk 1 4s; quiet 20s; held 3s; slowdisks 1",
		"also after a switchover":               "2; disk 0 4s; load 1200ms; active 1; held 5s",
		"also after a failover":                 "3; disk 1 4s; load 700ms; kill 0; run 50ms; held 5s",
		"but not long after it was down":        "2; crash 1; grant; disk 1 4s; start 1; run 2500ms; grant",
		"nor after it has lost its journal":     "2; crash 1; grant; wipe 1; disk 1 4s; start 1; run 2500ms; grant",
	})
}

func playSlowScripts(t *testing.T, scripts map[string]string) {
	seeds := min(*seedCount, 60)
	if harness.Sample(t) {
		seeds = min(seeds, 15)
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			size, steps, _ := strings.Cut(script, "; ")
			for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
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
	w.cfg.LogBytes, w.chunkSize = 1<<20, 4
	w.neverCompacts = true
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
		r.world.submitBacklog(active[0], 240, time.Hour)
	case "kill":
		r.forEach(arg, (*process).crash)
	case "full":
		r.forEach(arg, func(p *process) { p.journal.fillDisk() })
	case "active":
		return len(active) == 1 && strconv.Itoa(active[0].rank) == arg
	case "steady", "quiet":
		d, _ := time.ParseDuration(arg)
		if verb == "quiet" {
			r.startLoad(d)
		}
		return len(active) == 1 && r.runWhileServing(active[0], d)
	case "load":
		d, _ := time.ParseDuration(arg)
		r.startLoad(d)
		w.run(d)
	case "disk", "stall":
		return r.playDiskFault(verb, arg)
	case "held":
		d, _ := time.ParseDuration(arg)
		reply := r.submitProbe(active[0])
		w.run(d)
		return reply.last.Op == 0
	case "slowdisks":
		return !slices.ContainsFunc(w.nodes, func(p *process) bool { return p.up && slowDisksSeenBy(p) != arg })
	default:
		return r.restartScript.play(step)
	}
	return true
}

func (r *slowScript) playDiskFault(verb, arg string) bool {
	ranks, duration, _ := strings.Cut(arg, " ")
	d, _ := time.ParseDuration(duration)
	if verb == "stall" {
		return r.play("disk "+ranks+" 1h") && r.play("quiet "+duration) && r.play("disk "+ranks+" 0s")
	}
	r.forEach(ranks, func(p *process) { r.world.diskDelays[p.rank] = d })
	return true
}

// startLoad has the active node grant a key every 50 ms, for d.
func (r *slowScript) startLoad(d time.Duration) {
	for at := time.Duration(0); at < d; at += 50 * time.Millisecond {
		r.world.after(at, func() { r.submitProbe(r.activeOrRandom()) })
	}
}

func slowDisksSeenBy(p *process) (ranks string) {
	for _, m := range p.node.Members() {
		if m.Disk == replica.DiskSlow {
			ranks += strconv.Itoa(m.Rank)
		}
	}
	return ranks
}

func (r *slowScript) forEach(ranks string, do func(*process)) {
	for _, digit := range ranks {
		do(r.world.nodes[digit-'0'])
	}
}

func (r *slowScript) runWhileServing(p *process, d time.Duration) bool {
	failed := p.node.Metrics().Transfers.FailedSwitchovers
	for range d / time.Millisecond {
		r.world.run(time.Millisecond)
		if p.machine.Role() != replica.Active || p.machine.Frozen() {
			return false
		}
	}
	return p.node.Metrics().Transfers.FailedSwitchovers == failed
}
