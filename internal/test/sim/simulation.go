package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// simulation is one run of a priority-mode cluster with clients and faults, all derived from a
// seed.
type simulation struct {
	seed          uint64
	world         *world
	checker       *checker
	rand          *rand.Rand
	lastRef       uint64
	profile       string
	faultCount    int // number of faults to inject, including those in skippedFaults
	skippedFaults map[int]bool
	faultsEnded   bool // no more faults are injected, and clients start no new rounds
	trace         []string
	clients       []*client
}

// The remainder of the seed selects the runs with distant nodes. Some have the profile "distant", which
// is a distantRun. The others have the faults of any profile that may lose results.
const (
	distantProfileRemainder = 2
	distantFaultsRemainder  = 7
)

// profiles names the fault mixes. The seed selects one; repeated entries are more likely.
var profiles = []string{"any", "any", "any", "graceful", "partitions", "partitions", "ackcrash", "handoffcrash", "pauses", "restartall", "versions"}

func newSimulation(seed uint64) *simulation {
	r := rand.New(rand.NewPCG(seed, 7))
	s := &simulation{seed: seed, rand: r, profile: profiles[r.IntN(len(profiles))], skippedFaults: map[int]bool{}}
	if s.profile == "restartall" { // three variants: only the token mark is kept, or also a journal
		s.profile = []string{"restartall", "journal", "power"}[seed%3]
	}
	if profile, ok := slowProfiles[seed%11]; ok {
		s.profile = profile
	}
	if seed%11 == distantProfileRemainder {
		s.profile = "distant"
	}
	n := []int{2, 3, 3, 3, 3, 5, 5, 8}[r.IntN(8)]
	if s.profile == "ackcrash" || s.profile == "narrow" {
		n = max(n, 3)
	}
	s.faultCount = 2 + r.IntN(8)
	if s.profile == "distant" { // its events take longer
		s.faultCount = 1 + s.faultCount/4
	}
	cfg := replica.DefaultConfig()
	cfg.LogBytes = []int{1 << 10, 1 << 12, 1 << 16}[r.IntN(3)]
	cfg.FailbackDelay = time.Duration(r.IntN(1000)) * time.Millisecond
	cfg.Ack = r.IntN(2) == 0 || s.profile == "ackcrash"
	if s.profile != "power" && !s.hasSlowNodes() && seed%4 != 0 { // so that nodes serve from old journals too
		cfg.RestartWait = time.Duration(seed%4) * cfg.StartGrace
	}
	s.world = &world{
		rand: rand.New(rand.NewPCG(seed, 1)), cfg: cfg, chunkSize: 1 + r.IntN(4), cutPaths: map[[2]int]bool{}, pathChangedAt: map[[2]int]time.Duration{},
		extraLatency: map[[2]int]time.Duration{}, bandwidth: map[[2]int]int{}, clockSkews: make([]time.Duration, n),
		keyUsages: keyUsages[:],
		log:       func(string, ...any) {}, usesJournal: s.profile == "journal" || s.profile == "power" || s.profile == "versions" && seed%2 == 0,
	}
	s.world.usesJournal = s.world.usesJournal || s.profile == "slowdisk" || (s.profile == "narrow" && seed%3 > 0)
	s.world.keepsTokenMark = s.world.usesJournal || s.profile == "restartall" || s.profile == "versions" || s.profile == "any" && seed%2 == 0
	// If every node may restart without a disk, clocks only move forward: tokens could fall otherwise.
	s.world.largeSkews = s.world.keepsTokenMark || s.profile != "any" && s.profile != "handoffcrash"
	for i := range n {
		s.world.cfg.Names = append(s.world.cfg.Names, fmt.Sprintf("n%d", i))
		s.world.nodes = append(s.world.nodes, &process{world: s.world, rank: i})
		s.world.clockSkews[i] = time.Duration(r.IntN(200)-100) * time.Millisecond
	}
	longest := []int{2, 5, 30}[r.IntN(3)]
	s.world.latency = func() time.Duration { return time.Duration(100+r.IntN(longest*1000)) * time.Microsecond }
	s.checker = newChecker(s.world)
	s.world.mode = s.checker
	s.checker.noLoss = s.profile == "graceful" || s.profile == "ackcrash" || s.profile == "power" || s.profile == "distant" || s.hasSlowNodes()
	s.checker.repliesNeedCopy = s.hasSlowNodes()
	for i := range s.world.clockSkews {
		if s.world.largeSkews && r.IntN(4) == 0 {
			s.world.clockSkews[i] = s.randomLargeSkew(r)
		}
	}
	return s
}

// enableTrace makes the run record a log in trace.
func (s *simulation) enableTrace() {
	s.checker.verbose = true
	s.world.log = func(format string, args ...any) {
		s.trace = append(s.trace, fmt.Sprintf("%9.4fs ", s.world.now.Seconds())+fmt.Sprintf(format, args...))
	}
	s.world.log("seed %d: profile %s, %d nodes, %d faults, ack=%v, failback delay %v, log %d bytes, snapshot chunk size %d",
		s.seed, s.profile, len(s.world.nodes), s.faultCount, s.world.cfg.Ack, s.world.cfg.FailbackDelay, s.world.cfg.LogBytes, s.world.chunkSize)
}

// run runs the simulation and returns the first violation, or "".
func (s *simulation) run() string {
	s.world.mixReleases(s.rand)
	s.checker.forbidsSplitBrain = s.profile == "distant"
	if s.profile == "distant" || (s.seed%11 == distantFaultsRemainder && !s.checker.noLoss) {
		s.world.drawDistances(rand.New(rand.NewPCG(s.seed, 12)), len(s.world.nodes))
	}
	for _, p := range s.world.nodes {
		if s.checker.noLoss || s.rand.IntN(4) > 0 {
			p.start()
		}
	}
	for i := range 4 {
		s.clients = append(s.clients, &client{sim: s, name: fmt.Sprintf("c%d", i), conns: map[*process]*clientConn{}})
		s.clients[i].scheduleNextRound()
	}
	s.world.startLab(s.seed, s.checker.noLoss, func() bool { return s.faultsEnded })
	s.world.run(2500*time.Millisecond + s.world.relinkTime())
	for i := 0; i < s.faultCount && s.checker.violation == ""; i++ {
		// Each fault has its own random source, so that omitting one changes the others as little
		// as possible.
		shared := s.rand
		s.rand = rand.New(rand.NewPCG(s.seed, 1000+uint64(i)))
		pause := time.Duration(s.rand.IntN(1500)) * time.Millisecond
		if !s.skippedFaults[i] {
			s.injectRandomFault()
		}
		s.rand = shared
		s.world.run(pause)
	}
	s.stopFaults()
	s.awaitConvergence()
	s.world.lab.checkFinalList()
	s.checker.checkAllAnswered()
	for _, p := range s.world.nodes {
		if p.up && s.checker.violation == "" {
			s.checker.checkFinalState(p)
		}
	}
	return s.checker.violation
}

// awaitConvergence runs until the cluster has converged and its clients are idle, and fails if that
// takes too long.
func (s *simulation) awaitConvergence() {
	reason := ""
	for range 60 {
		if s.world.run(2 * time.Second); s.checker.violation != "" {
			return
		}
		if reason = s.convergenceProblem(); reason == "" {
			return
		}
		if a := s.activeOrRandom(); a.up && a.machine.Status().FailbackSuspended {
			first := slices.IndexFunc(s.world.nodes, func(p *process) bool { return p.up }) // a node that was stopping may have exited by now
			a.node.Switchover(s.world.cfg.Names[first])                                     // act as the operator, and switch back
		}
	}
	for _, p := range s.world.nodes {
		if p.up {
			p.node.Inspect(func(_ *replica.Machine, t *locks.Table) {
				reason += fmt.Sprintf("\nn%d at %s: %s", p.rank, p.machine.Position(), dumpTable(t, p.now()))
			})
		}
	}
	s.checker.fail("the cluster did not converge after the last fault: %s", reason)
}

func (s *simulation) convergenceProblem() string {
	for _, c := range s.clients {
		if c.busy {
			return fmt.Sprintf("client %s has not finished acquiring and releasing %s", c.name, keyName(c.keyIndex))
		}
	}
	return s.checker.convergenceProblem()
}

func (s *simulation) stopFaults() {
	s.world.log("fault injection ends")
	s.faultsEnded = true
	s.world.healAll()
	clear(s.world.diskDelays[:])
	for _, p := range s.world.nodes {
		if p.up && p.paused {
			p.resume()
		}
		if s.world.largeSkews { // otherwise clocks only move forward
			s.world.clockSkews[p.rank] = 0
		}
		if p.up && p.skew.Abs() > maxClockSkew/2 { // restart it: with this skew, it and its peers may refuse each other
			p.crash()
		}
		if p.release.old && p.release.everNew { // it was rolled back, and may be refused
			p.crash()
			p.release.old = false
		}
		if !p.up {
			p.start()
		}
	}
}

func (s *simulation) randomNode() *process { return s.world.nodes[s.rand.IntN(len(s.world.nodes))] }

// activeOrRandom returns a node that considers itself active, or a random node if there is none.
func (s *simulation) activeOrRandom() *process {
	for _, p := range s.world.nodes {
		if p.up && p.machine.Role() == replica.Active {
			return p
		}
	}
	return s.randomNode()
}
