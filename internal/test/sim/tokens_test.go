package sim

import (
	"testing"
	"time"

	"holdfast/internal/locks"
)

// A node crashes just after a pause, before it has stored a new mark, and restarts alone. Its tokens
// fall only if its clock has been set back.
func TestCrashBeforeTheMarkIsStored(t *testing.T) {
	for _, setBack := range []time.Duration{0, time.Minute} {
		played := 0
		forThreeNodes(t, func(s *simulation) {
			before := s.crashAheadOfTheMark()
			if before == 0 {
				return
			}
			played++
			p := s.world.nodes[0]
			s.world.clockSkews[0] -= setBack
			p.start()
			s.world.run(3 * time.Second)
			after := s.submitOnce(p, locks.Command{Op: locks.OpAcquire, Key: []byte(keyName(2))}).Token
			if after == 0 || (after < before) != (setBack > 0) {
				s.checker.fail("with the clock set back by %v, token %d follows %d", setBack, after, before)
			}
		})
		if played == 0 && *seedCount >= 40 {
			t.Error("no token has passed the mark")
		}
	}
}

// crashAheadOfTheMark pauses all nodes, and crashes them when n0 has made its first grant afterwards. It
// returns that token, or 0 if it is below n0's mark.
func (s *simulation) crashAheadOfTheMark() locks.Token {
	w, p := s.world, s.world.nodes[0]
	w.keepsTokenMark, w.usesJournal = true, false
	w.latency = func() time.Duration { return 100 * time.Microsecond }
	forAll := func(do func(*process)) {
		for _, p := range w.nodes {
			do(p)
		}
	}
	forAll((*process).start)
	w.run(3 * time.Second)
	forAll((*process).pause)
	w.run(5*time.Second + timerInterval/10)
	p.submitBatch(new(replySink), locks.Command{Op: locks.OpAcquire, Key: []byte(keyName(0))})
	forAll((*process).resume)
	w.run(timerInterval / 2)
	forAll((*process).crash)
	if token := s.checker.highestToken[0]; token > p.tokenMark {
		return token
	}
	return 0
}

// The log orders the tokens of Raft mode, so they need not follow the clock past the mark.
func TestRaftTokensStayBelowTheMark(t *testing.T) {
	c := newRaftCluster(1, 3)
	leader := c.awaitHealthy()
	before := leader.table.Stats().Highest
	mark := leader.node.MarkAhead(time.Second)
	c.run(time.Minute)
	leader.node.MarkStored(mark)
	leader.submitBatch(new(replySink), acquireCommand("k", 0, 0))
	if token := leader.table.Stats().Highest; token <= before || token >= mark {
		t.Errorf("token %d after %d, with the mark at %d", token, before, mark)
	}
}
