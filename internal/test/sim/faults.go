package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"holdfast/internal/replica"
)

// faultsByProfile lists the faults that each profile may inject. Repeated entries are more likely.
var faultsByProfile = map[string]string{
	"any":          "crash active-crash quickrestart pause active-pause cut oneway pair slow snap stop handoff jump drop drop upgrade rollback",
	"graceful":     "stop active-stop handoff handoff slow drop jump upgrade upgrade",
	"partitions":   "cut cut oneway pair snap slow isolate wander drop",
	"ackcrash":     "crash active-crash active-lag-kill handoff-kill handoff-kill active-twice active-snap-kill slow slow drop jump",
	"handoffcrash": "handoff-crash handoff-crash handoff handoff-snap stop handoff-pause",
	"pauses":       "pause active-pause active-pause suspend active-suspend handoff cut drop",
	"restartall":   "restartall crash active-crash jump",
	"journal":      "restartall crash crash active-crash quickrestart pause cut isolate handoff-crash full active-full jump upgrade rollback",
	"versions":     "upgrade upgrade upgrade rollback rollback crash cut isolate pair slow handoff",
	"power":        "power power handoff drop jump",
	"narrow":       "narrow active-narrow-kill active-narrow-kill active-narrow-twice crash handoff drop",
	"slowdisk":     "slowdisk active-slowdisk active-slowdisk slowdisk-restart active-stall active-crash handoff drop",
}

// injectRandomFault injects one of the profile's faults.
func (s *simulation) injectRandomFault() {
	if s.profile == "distant" {
		events := plannedEvents
		if s.world.cfg.Ack {
			events = distantEvents
		}
		run := distantRun{s.world, s.rand, s.world.nodes}
		run.play(events[s.rand.IntN(len(events))])
		return
	}
	list := strings.Fields(faultsByProfile[s.profile])
	s.injectFault(list[s.rand.IntN(len(list))])
}

func (s *simulation) afterRandomDelay(limit time.Duration, what string, do func()) {
	s.world.after(time.Duration(s.rand.Int64N(int64(limit))), func() {
		if !s.faultsEnded {
			s.world.log("%s", what)
			do()
		}
	})
}

func (s *simulation) injectFault(kind string) {
	p := s.randomNode()
	if strings.HasPrefix(kind, "active-") || strings.HasPrefix(kind, "handoff") {
		p = s.activeOrRandom()
	}
	if kind == "upgrade" {
		p = cmp.Or(s.world.firstOldNode(), p)
	}
	if !p.up || p.paused {
		if !p.up && !s.checker.noLoss {
			s.world.log("start n%d", p.rank)
			p.start()
		}
		return
	}
	s.world.log("fault %s n%d", kind, p.rank)
	switch kind {
	case "crash", "active-crash":
		s.crash(p)
	case "quickrestart":
		p.crash()
		s.afterRandomDelay(50*time.Millisecond, fmt.Sprintf("start n%d", p.rank), p.startIfDown)
	case "pause", "active-pause":
		s.pauseAndResume(p, 5*time.Second)
	case "suspend", "active-suspend":
		s.pauseAndResume(p, 5*time.Second)
		p.suspended = true
	case "stop", "active-stop":
		s.shutDownAndRestart(p)
	case "upgrade":
		p.release.upgradeOdds = 1
		s.shutDownAndRestart(p)
	case "rollback": // without its journal, which the old release may be unable to read
		p.crash()
		p.release.old, p.release.upgradeOdds, p.journalFile = true, 0, journalFile{}
		s.afterRandomDelay(2*time.Second, fmt.Sprintf("start n%d", p.rank), p.startIfDown)
	case "handoff":
		p.node.Switchover("")
		p.finishStep()
	case "handoff-crash", "handoff-snap", "handoff-pause":
		s.interruptSwitchover(p, strings.TrimPrefix(kind, "handoff-"))
	case "handoff-kill":
		s.injectFault("handoff")
		s.crashActiveSoon()
	case "active-twice":
		s.crash(p)
		s.crashActiveSoon()
	case "active-lag-kill": // make the successor lag behind the other standbys
		if others := s.world.runningPeers(p); len(others) > 0 {
			s.world.extraLatency[[2]int{p.rank, others[0].rank}] = 200 * time.Millisecond
		}
		s.afterRandomDelay(time.Second, "the successor lags", s.crashActiveSoon)
	case "narrow":
		s.narrowLinksOf(p)
	case "active-narrow-kill":
		s.crashAheadOfSuccessor(p)
	case "active-narrow-twice":
		s.crashAheadOfSuccessor(p)
		victim := s.randomNode()
		s.afterRandomDelay(2*time.Second, fmt.Sprintf("crash n%d too", victim.rank), func() { s.crashIfUp(victim) })
	case "slowdisk", "active-slowdisk":
		s.slowDownDisk(p)
		s.expectQuickService()
	case "slowdisk-restart":
		s.slowDownDisk(p)
		s.shutDownAndRestart(p)
		s.expectQuickService()
	case "active-stall":
		s.stallDiskBriefly(p)
	case "active-snap-kill":
		s.injectNetworkFault("snap", p)
		s.crashActiveSoon()
	case "restartall":
		s.restartAll(3 * time.Second)
	case "wander":
		s.injectMovingPartition(s.activeOrRandom())
	case "power": // power failure: all nodes restart while the first still waits for them
		s.restartAll(s.world.cfg.StartGrace * 3)
	case "full", "active-full":
		j := p.journal
		j.fillDisk()
		s.world.after(time.Duration(s.rand.Int64N(int64(5*time.Second))), func() { j.diskFull = false })
	case "jump":
		s.stepClock(p)
	case "drop":
		s.clients[s.rand.IntN(len(s.clients))].disconnect(s.activeOrRandom())
	default:
		s.injectNetworkFault(kind, p)
	}
}

// maxClockSkew is the skew at which two nodes refuse to link.
const maxClockSkew = time.Hour

// stepClock sets a node's wall clock forward or back. That takes effect at its next start.
func (s *simulation) stepClock(p *process) {
	if s.world.largeSkews && s.rand.IntN(2) == 0 {
		s.world.clockSkews[p.rank] = s.randomLargeSkew(s.rand)
		return
	}
	s.world.clockSkews[p.rank] += time.Duration(s.rand.IntN(100)) * time.Millisecond
}

// randomLargeSkew returns the error of an unsynchronized clock: seconds or minutes, or hours if the
// profile lets nodes refuse each other.
func (s *simulation) randomLargeSkew(r *rand.Rand) time.Duration {
	limit := []time.Duration{10 * time.Second, maxClockSkew/2 - time.Minute}[r.IntN(2)]
	if s.world.keepsTokenMark && !s.checker.noLoss && r.IntN(4) == 0 {
		limit = 3 * maxClockSkew
	}
	return time.Duration(r.Int64N(int64(2*limit))) - limit
}

func (p *process) startIfDown() {
	if !p.up {
		p.start()
	}
}

// crash kills a process and schedules its restart. With noLoss, it skips a crash that
// docs/reference/guarantees.md does not promise to survive.
func (s *simulation) crash(p *process) {
	if s.checker.noLoss && !s.isCrashSurvivable(p) {
		return
	}
	p.crash()
	for _, o := range s.world.runningPeers(p) {
		s.checker.markSingleCopy(o)
	}
	s.afterRandomDelay(4*time.Second, fmt.Sprintf("start n%d", p.rank), p.startIfDown)
}

// crashActiveSoon adds a second fault before the cluster has recovered from the first.
func (s *simulation) crashActiveSoon() {
	s.afterRandomDelay(10*s.world.latency(), "crash the active node", func() { s.crashIfUp(s.activeOrRandom()) })
}

func (s *simulation) crashIfUp(p *process) {
	if p.up {
		s.crash(p)
	}
}

// isCrashSurvivable reports whether ack replication must survive a crash of p: the other nodes are
// linked to each other, and one has the state that an earlier crash left on a single node. It does
// not require standbys to be in sync, because the active node must wait for that itself.
func (s *simulation) isCrashSurvivable(p *process) bool {
	others := s.world.runningPeers(p)
	for _, a := range others {
		if slices.ContainsFunc(others, func(b *process) bool { return a != b && !a.isLinkedTo(b) }) {
			return false
		}
	}
	return slices.ContainsFunc(others, func(o *process) bool { return o.machine.StateComplete() && o.machine.Covers(s.checker.singleCopyUpTo) })
}

// hasSuccessor reports whether p may shut down without loss: another node is running, linked to p
// or not, and none is stopping.
func (s *simulation) hasSuccessor(p *process) bool {
	others := s.world.runningPeers(p)
	return len(others) > 0 && !slices.ContainsFunc(others, func(o *process) bool { return o.machine.Status().Stopping })
}

// runningPeers returns the running processes except p.
func (w *world) runningPeers(p *process) []*process {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(o *process) bool { return o == p || !o.up })
}

// isLinkedTo reports whether p is connected to o and considers it alive.
func (p *process) isLinkedTo(o *process) bool {
	l := p.connTo(o)
	return l != nil && !l.closed &&
		slices.ContainsFunc(p.machine.Status().Peers, func(s replica.PeerStatus) bool { return int(s.Rank) == o.rank && s.Alive })
}

func (s *simulation) pauseAndResume(p *process, limit time.Duration) {
	p.pause()
	s.afterRandomDelay(limit, fmt.Sprintf("resume n%d", p.rank), func() {
		if p.up && p.paused {
			p.resume()
		}
	})
}

func (s *simulation) shutDownAndRestart(p *process) {
	if s.checker.noLoss && !s.hasSuccessor(p) {
		return
	}
	p.beginShutdown()
	s.afterRandomDelay(6*time.Second, fmt.Sprintf("start n%d", p.rank), p.startIfDown)
}

// interruptSwitchover starts a switchover, and injects a fault on one of its two nodes while it is
// in progress.
func (s *simulation) interruptSwitchover(p *process, what string) {
	p.node.Switchover("")
	p.finishStep()
	r := s.rand
	s.world.after(time.Duration(r.IntN(60_000))*time.Microsecond, func() {
		victim := p
		if to := p.machine.Status().SwitchoverTarget; to != replica.Nobody && r.IntN(3) > 0 {
			victim = s.world.nodes[to]
		}
		if s.faultsEnded || !victim.up || victim.paused {
			return
		}
		s.world.log("fault %s n%d during the switchover", what, victim.rank)
		switch what {
		case "crash":
			s.crash(victim)
		case "pause":
			s.pauseAndResume(victim, 3*time.Second)
		case "snap":
			for _, l := range append([]*peerConn(nil), victim.peerConns...) {
				l.reset()
			}
		}
	})
}

func (s *simulation) restartAll(within time.Duration) {
	for _, p := range s.world.nodes {
		if p.up {
			p.crash()
		}
	}
	for _, p := range s.world.nodes {
		s.afterRandomDelay(within, fmt.Sprintf("start n%d", p.rank), p.startIfDown)
	}
}

func (s *simulation) injectNetworkFault(kind string, p *process) {
	o := s.world.nodes[(p.rank+1+s.rand.IntN(len(s.world.nodes)-1))%len(s.world.nodes)]
	switch kind {
	case "cut":
		side := make([]bool, len(s.world.nodes))
		for i := range side {
			side[i] = s.rand.IntN(2) == 0
		}
		for i := range side {
			for j := range side {
				if side[i] != side[j] {
					s.cutOneWay(i, j)
				}
			}
		}
	case "isolate":
		for i := range s.world.nodes {
			if i != p.rank {
				s.setCutBothWays(i, p.rank, true)
			}
		}
	case "oneway":
		s.cutOneWay(p.rank, o.rank)
	case "pair":
		s.setCutBothWays(p.rank, o.rank, true)
	case "slow":
		limit := 300
		if s.profile == "graceful" { // a successor must still be able to catch up in time
			limit = 80
		}
		s.world.extraLatency[[2]int{p.rank, o.rank}] = time.Duration(s.rand.IntN(limit)) * time.Millisecond
	case "snap":
		for _, l := range append([]*peerConn(nil), p.peerConns...) {
			l.reset()
			s.world.pathChangedAt[[2]int{l.ends[0].rank, l.ends[1].rank}] = s.world.now
		}
	}
	if s.rand.IntN(2) == 0 {
		s.afterRandomDelay(4*time.Second, "heal the network", s.world.healAll)
	}
}

// injectMovingPartition cuts the active node off from one node, and later from all the others
// instead. That node's messages to the others are delayed.
func (s *simulation) injectMovingPartition(a *process) {
	witness := len(s.world.nodes) - 1
	if witness == a.rank {
		witness--
	}
	others := func(do func(o int)) {
		for o := range s.world.nodes {
			if o != a.rank && o != witness {
				do(o)
			}
		}
	}
	s.setCutBothWays(a.rank, witness, true)
	others(func(o int) {
		s.world.extraLatency[[2]int{witness, o}] = time.Duration(300+s.rand.IntN(400)) * time.Millisecond
	})
	s.world.after(1500*time.Millisecond, func() {
		if !s.faultsEnded {
			others(func(o int) { s.setCutBothWays(a.rank, o, true) })
			s.afterRandomDelay(700*time.Millisecond, fmt.Sprintf("heal the link between n%d and n%d", a.rank, witness), func() { s.setCutBothWays(a.rank, witness, false) })
		}
	})
}

func (s *simulation) setCutBothWays(a, b int, cut bool) {
	s.world.setCut(a, b, cut)
	s.world.setCut(b, a, cut)
}

func (s *simulation) cutOneWay(from, to int) { s.world.setCut(from, to, true) }
