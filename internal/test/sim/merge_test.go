package sim

import (
	"testing"
	"time"

	"holdfast/internal/locks"
)

// forThreeNodes runs a scenario that random faults rarely produce on stopped priority-mode clusters.
func forThreeNodes(t *testing.T, play func(*simulation)) {
	for seed := *firstSeed; seed < *firstSeed+min(*seedCount, 40); seed++ {
		if s := newSimulation(seed); len(s.world.nodes) == 3 && !s.checker.noLoss {
			clear(s.world.clockSkews)
			if play(s); s.checker.violation != "" {
				t.Fatalf("seed %d (scenario): %s", seed, s.checker.violation)
			}
		}
	}
}

// Both sides of a split brain grant slot 0. Only the higher token keeps it, although the key has
// room for both.
func TestMergeOfOneSlot(t *testing.T) {
	forThreeNodes(t, func(s *simulation) {
		s.grantOneSlotTwice(keyName(3), func(side int, submit submitter) {
			cmd := locks.Command{Op: locks.OpAcquire, Ticket: locks.Ticket{byte(side + 1)}}
			keyUsages[3].shapeAcquire(&cmd)
			submit(cmd)
		})
	})
}

// The same holds for slot 1, which one side grants as the second of two.
func TestMergeOfAHigherSlot(t *testing.T) {
	forThreeNodes(t, func(s *simulation) {
		s.grantOneSlotTwice("weighted", func(side int, submit submitter) {
			first := submit(locks.Command{Op: locks.OpAcquire, Slots: 8, Weight: uint16(1 + side)})
			if side == 0 {
				submit(locks.Command{Op: locks.OpAcquire, Slots: 8})
				submit(locks.Command{Op: locks.OpRelease, Token: first})
			}
		})
	})
}

// submitter runs a command on the key under test, and returns the token of its reply.
type submitter func(locks.Command) locks.Token

// grantOneSlotTwice calls grant for each side of a split brain. It must leave one holder there.
func (s *simulation) grantOneSlotTwice(name string, grant func(side int, submit submitter)) {
	w, key := s.world, []byte(name)
	for _, p := range w.nodes {
		p.start()
	}
	w.run(3 * time.Second)
	s.setCutBothWays(0, 1, true)
	s.setCutBothWays(0, 2, true)
	w.run(3 * time.Second)
	var highest locks.Token
	for i, p := range w.nodes[:2] {
		grant(i, func(cmd locks.Command) locks.Token {
			sink := new(replySink)
			cmd.Key = key
			p.runRequest(func() { p.node.Open(locks.Origin{}, sink).Submit([]locks.Command{cmd}, func() {}) })
			if w.run(time.Second); sink.last.Code != locks.Granted && sink.last.Code != locks.Released {
				s.checker.fail("n%d responds with %+v, want a success", p.rank, sink.last)
			}
			highest = max(highest, sink.last.Token)
			return sink.last.Token
		})
	}
	w.healAll()
	w.run(3 * time.Second)
	for _, p := range w.nodes {
		if holders := p.table.View(p.now(), key, 2, 0).Holders; len(holders) != 1 || holders[0].Token != highest {
			s.checker.fail("after the merge n%d has the holders %+v, want only token %d", p.rank, holders, highest)
		}
	}
}

// Neither side of a split brain knows the other's requests, so each must doubt those that were delayed.
func TestSplitBrainCountsAsATakeover(t *testing.T) {
	forThreeNodes(t, func(s *simulation) {
		w := s.world
		for _, p := range w.nodes {
			p.start()
		}
		w.run(3 * time.Second)
		before := []uint64{w.nodes[0].node.PossibleTakeovers(), w.nodes[1].node.PossibleTakeovers()}
		s.setCutBothWays(0, 1, true)
		s.setCutBothWays(0, 2, true)
		w.run(3 * time.Second)
		for i, p := range w.nodes[:2] {
			if p.node.PossibleTakeovers() == before[i] {
				s.checker.fail("n%d has noticed no takeover", p.rank)
			}
		}
	})
}

// The version rises by a merge while an old standby follows. That standby gets no further events and
// exits, and the node with the newer journal never serves beside the active one.
func TestMergeRaisesTheVersion(t *testing.T) {
	forThreeNodes(t, (*simulation).returnAfterRollback)
}

func (s *simulation) returnAfterRollback() {
	w := s.world
	w.usesJournal, w.keepsTokenMark = true, true
	w.removeVersionFloor()
	active, old, returning := w.nodes[0], w.nodes[1], w.nodes[2]
	for _, p := range w.nodes {
		p.start()
	}
	w.run(3 * time.Second)
	for _, p := range w.nodes {
		p.crash()
	}
	old.release.old = true
	for _, p := range []*process{active, old} {
		p.journalFile = journalFile{}
		p.start()
	}
	w.run(5 * time.Second)
	if !old.inSync || active.table.Version() != 0 {
		s.checker.fail("after the rollback, n1 is not in sync or n0 is not at cluster version 0")
	}
	returning.start()
	w.run(5 * time.Second)
	if old.up || returning.promotedEpoch != 0 || !returning.inSync || active.table.Version() != locks.MaxVersion {
		s.checker.fail("old node n1 running: %v, n2 is %v, n0 is at cluster version %d; want n1 exited, n2 in sync and never promoted, and the latest version", old.up, returning.machine.Role(), active.table.Version())
	}
}
