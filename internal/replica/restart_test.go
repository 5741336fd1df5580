package replica

import (
	"testing"
	"time"
)

var journalEnd = Position{500, 10}

// newRestartedHarness returns n0, which has just started from a journal that ends at journalEnd.
func newRestartedHarness(t *testing.T, wasLast bool) *harness {
	return newHarness(t, 0, func(c *Config) { c.Position, c.WasLast = journalEnd, wasLast })
}

// restartedPeer is the heartbeat of a peer that has started from the same journal.
func restartedPeer() Heartbeat {
	return Heartbeat{Role: Joining, StateComplete: true, Active: Nobody, Position: journalEnd}
}

// blankPeer is the heartbeat of a peer that has started without a journal.
func blankPeer() Heartbeat { return Heartbeat{Role: Joining, Active: Nobody} }

// kill ends the process of the fake peer on that link.
func (h *harness) kill(rank Rank, id LinkID) {
	h.feed(LinkDown{Link: id})
	h.feed(DialFailed{Peer: rank, Refused: true})
}

func (h *harness) expectWaitReason(want string) {
	h.t.Helper()
	if got := h.machine.RestartWaitReason(); got != want {
		h.t.Errorf("the reason is %q; want %q", got, want)
	}
}

func waitReasonFor(names string) string {
	return "it waits for nodes that may have a newer journal (" + names + "); start them, or it serves without them within 60 s"
}

func TestRestartedNodeWaitsForAbsentPeersUpToTheLimit(t *testing.T) {
	p := newRestartedHarness(t, false)
	p.advance(p.machine.cfg.RestartWait - tickInterval)
	p.expect("!BecomeActive")
	p.advance(tickInterval)
	p.expect("To:active")
}

func TestRestartWaitEndsWithTheLastPeer(t *testing.T) {
	p := newRestartedHarness(t, false)
	p.addPeer(1, restartedPeer())
	p.advance(10 * time.Second)
	p.expect("!BecomeActive")
	p.addPeer(2, blankPeer())
	p.advance(100 * time.Millisecond)
	p.expect("To:active")
}

// n2 is absent in every case.
func TestWhoWaitsAfterARestart(t *testing.T) {
	excused, joined, excusedBlank := restartedPeer(), restartedPeer(), blankPeer()
	excused.ExcusedFromWait, excusedBlank.ExcusedFromWait = true, true
	joined.Role, joined.Ineligible = Standby, true // it leaves the election to n0
	for name, c := range map[string]struct {
		hasJournal, wasLast bool
		peer                Heartbeat
		waits               bool
	}{
		"beside a peer that waits":              {hasJournal: true, peer: restartedPeer(), waits: true},
		"beside a peer without a journal":       {hasJournal: true, peer: blankPeer(), waits: true},
		"beside an excused peer":                {hasJournal: true, peer: excused},
		"beside an excused peer without state":  {hasJournal: true, peer: excusedBlank, waits: true},
		"beside a peer that has been a standby": {hasJournal: true, peer: joined},
		"the node that served last":             {hasJournal: true, wasLast: true, peer: restartedPeer()},
		"no journal, beside a peer that waits":  {peer: restartedPeer(), waits: true},
		"no journal, beside an excused peer":    {peer: excused},
		"no journal on either node":             {peer: blankPeer()},
	} {
		t.Run(name, func(t *testing.T) {
			p := newHarness(t, 0, nil)
			if c.hasJournal {
				p = newRestartedHarness(t, c.wasLast)
			}
			p.addPeer(1, c.peer)
			p.advance(5 * time.Second)
			switch {
			case c.waits:
				p.expect("Fact:waiting for peers", "!Fetch", "!BecomeActive")
			case !c.hasJournal && c.peer.StateComplete:
				p.expect("!Fact:waiting for peers", "Fetch{")
			default:
				p.expect("!Fact:waiting for peers", "To:active")
			}
		})
	}
}

// n3 is absent, and the other two peers have the same journal.
func TestOneExcusedPeerEndsTheWait(t *testing.T) {
	for _, excused := range []Rank{1, 2} {
		p := newHarness(t, 0, func(c *Config) { c.Names, c.Position = []string{"n0", "n1", "n2", "n3"}, journalEnd })
		for _, rank := range []Rank{1, 2} {
			hello := newHello(rank, Incarnation(rank)+1)
			hello.Names = p.machine.cfg.Names
			heartbeat := restartedPeer()
			heartbeat.ExcusedFromWait = rank == excused
			p.setHeartbeat(p.connect(hello), heartbeat)
		}
		p.advance(5 * time.Second)
		p.expect("!Fact:waiting for peers", "To:active")
	}
}

// The excuse belongs to the peer's state, which this node may not have fetched.
func TestExcuseOfADeadPeerDoesNotCount(t *testing.T) {
	p := newRestartedHarness(t, false)
	excused := restartedPeer()
	excused.ExcusedFromWait = true
	p.kill(1, p.addPeer(1, excused))
	p.advance(5 * time.Second)
	p.expect("!BecomeActive")
	p.expectWaitReason(waitReasonFor("n1, n2"))
}

func TestRestartedNodeThatHasJoinedFailsOverAtOnce(t *testing.T) {
	p := newHarness(t, 1, func(c *Config) { c.Position = journalEnd })
	active := p.addPeer(0, Heartbeat{Role: Active, StateComplete: true, Active: 0, ActiveEpoch: 500, Position: journalEnd})
	p.deliver(active, &Chunk{ID: 1, Position: journalEnd, First: true, Last: true, Events: encodeRun([]string{"clear"})})
	p.expect("To:standby")
	p.kill(0, active)
	p.advance(3 * time.Second)
	p.expect("To:active", "!Fact:waiting for peers")
}

func TestRestartWaitIsReportedOnceAfterTheStartGrace(t *testing.T) {
	p := newRestartedHarness(t, false)
	p.advance(p.machine.cfg.StartGrace - tickInterval)
	p.expect("!Fact:waiting for peers")
	p.expectWaitReason("")
	p.advance(tickInterval)
	p.expect("Fact:waiting for peers", waitReasonFor("n1, n2"))
	p.addPeer(1, restartedPeer())
	p.advance(time.Second)
	p.expect("!Fact:waiting for peers")
	p.expectWaitReason(waitReasonFor("n2"))
}

// A peer with a newer, diverged state fails before it has offered that state.
func TestWaitForTheOfferOfADivergedPeer(t *testing.T) {
	newer := restartedPeer()
	newer.Position = Position{600, 3}
	standby := newer
	standby.Role, standby.Ineligible = Standby, true
	restarted := func(t *testing.T, peer Heartbeat) (*harness, LinkID) {
		p := newRestartedHarness(t, false)
		p.addPeer(1, blankPeer())
		return p, p.addPeer(2, peer)
	}
	joined := func(t *testing.T, peer Heartbeat) (*harness, LinkID) {
		p, active := newStandbyHarness(t)
		id := p.addPeer(2, peer)
		p.kill(0, active)
		return p, id
	}
	for name, c := range map[string]struct {
		start func(*testing.T, Heartbeat) (*harness, LinkID)
		peer  Heartbeat
		limit time.Duration
	}{
		"both have restarted":      {restarted, newer, time.Minute},
		"only this node restarted": {restarted, standby, time.Second},
		"only that peer restarted": {joined, newer, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			p, id := c.start(t, c.peer)
			p.advance(50 * time.Millisecond)
			p.deliver(id, &Diverged{ID: p.machine.follow.streamID})
			p.expect("Freeze{}", "To:active")
			p.expectWaitReason("")
			p.kill(2, id)
			p.advance(c.limit - 100*time.Millisecond)
			p.expect("!Unfreeze")
			p.expectWaitReason(waitReasonFor("n2"))
			p.advance(200 * time.Millisecond)
			p.expect("Unfreeze")
			p.expectWaitReason("")
		})
	}
}

// n0 is active, and n1 has shut down.
func TestNodeIsLastOnlyAfterEveryPeerHasShutDown(t *testing.T) {
	standby := Heartbeat{Role: Standby, StateComplete: true, Active: 0, Position: journalEnd}
	stopping := standby
	stopping.Stopping = true
	stoppingActive := Heartbeat{Role: Active, StateComplete: true, Stopping: true, Active: 2, ActiveEpoch: 500, Position: journalEnd}
	for name, c := range map[string]struct {
		lastHeartbeat Heartbeat // of n2
		hasExited     bool
		want          string
	}{
		"n2 has shut down":           {stopping, true, "LastNode{IsLast:true}"},
		"n2 is still shutting down":  {stopping, false, "!LastNode"},
		"n2 has crashed":             {standby, true, "!LastNode"},
		"n2 was active when it left": {stoppingActive, true, "!LastNode"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newRestartedHarness(t, false)
			n1, n2 := p.addPeer(1, restartedPeer()), p.addPeer(2, restartedPeer())
			p.advance(100 * time.Millisecond)
			p.expect("To:active")
			p.setHeartbeat(n1, stopping)
			p.kill(1, n1)
			p.setHeartbeat(n2, c.lastHeartbeat)
			if c.hasExited {
				p.kill(2, n2)
			}
			p.advance(100 * time.Millisecond)
			p.expect(c.want)
			p.advance(100 * time.Millisecond)
			p.expect("!LastNode")
		})
	}
}

// A node is last only once it serves, because its state may be behind until then.
func TestNodeThatHasNotServedIsNotLast(t *testing.T) {
	p := newRestartedHarness(t, false)
	stopping := restartedPeer()
	stopping.Stopping = true
	p.kill(1, p.addPeer(1, stopping))
	p.kill(2, p.addPeer(2, stopping))
	p.advance(5 * time.Second)
	p.expect("!LastNode", "!BecomeActive")
}

// A peer that has returned may take over, even if it is gone again before this node next restarts.
func TestLastNodeStaysLastUntilAPeerReturns(t *testing.T) {
	p := newRestartedHarness(t, true)
	p.advance(5 * time.Second)
	p.expect("To:active", "!LastNode")
	id := p.addPeer(1, restartedPeer())
	p.expect("LastNode{IsLast:false}")
	p.kill(1, id)
	p.advance(5 * time.Second)
	p.expect("!LastNode")
}

// Peers that were never seen may be running elsewhere, and a single node may be given peers later.
func TestNodeWithoutKnownPeersIsNotLast(t *testing.T) {
	for _, names := range [][]string{{"n0"}, {"n0", "n1"}} {
		p := newHarness(t, 0, func(c *Config) { c.Names = names })
		p.advance(5 * time.Second)
		p.expect("To:active", "!LastNode")
	}
}
