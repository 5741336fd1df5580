package sim

import (
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// submitOnce sends a command on a new session, waits briefly, and returns the last reply.
func (s *simulation) submitOnce(p *process, cmd locks.Command) locks.Reply {
	sink := s.world.submit(p, cmd)
	s.world.run(200 * time.Millisecond)
	return sink.last
}

// A node that is promoted with a partial snapshot inherits the last lease of a grant, not the first.
func TestGraceAfterPartialSnapshot(t *testing.T) {
	forThreeNodes(t, (*simulation).promoteWithPartialSnapshot)
}

func (s *simulation) promoteWithPartialSnapshot() {
	w, key := s.world, []byte(keyName(0))
	w.chunkSize = 1
	w.latency = func() time.Duration { return 100 * time.Microsecond } // a chunk arrives before the next is sent
	active, joining := w.nodes[0], w.nodes[1]
	active.start()
	w.run(3 * time.Second)
	token := s.submitOnce(active, locks.Command{Op: locks.OpAcquire, Key: key, Lease: longLease}).Token
	s.submitOnce(active, locks.Command{Op: locks.OpExtend, Key: key, Token: token, Lease: time.Second})
	w.onSend = func(_ *process, msg replica.Message) {
		if c, ok := msg.(*replica.Chunk); ok && c.Last {
			w.after(0, active.crash)
			s.setCutBothWays(0, 1, true)
		}
	}
	joining.start()
	w.run(6 * time.Second)
	if g := s.checker.grants[token]; s.checker.hasEvent(joining, g.position) || len(g.ends) != 1 || g.ends[0].position.Epoch != joining.promotedEpoch {
		s.checker.fail("n1 did not expire a grant from a partial snapshot: %+v", g)
	}
}

// A waiter leaves the queue and joins it again, unanswered, on a node that then crashes. The
// successor's Queued confirms the first enqueue, not the lost one.
func TestQueuedAfterLostEnqueue(t *testing.T) { forThreeNodes(t, (*simulation).loseSecondEnqueue) }

func (s *simulation) loseSecondEnqueue() {
	w, key := s.world, []byte(keyName(0))
	w.cfg.Ack = true
	for _, p := range w.nodes {
		p.start()
	}
	w.run(3 * time.Second)
	active, successor := w.nodes[0], w.nodes[1]
	wait := locks.Command{Op: locks.OpAcquire, Key: key, Ticket: locks.Ticket{1}}
	s.submitOnce(active, locks.Command{Op: locks.OpAcquire, Key: key, Lease: longLease})
	s.submitOnce(active, wait)
	s.setCutBothWays(0, 1, true)
	s.setCutBothWays(0, 2, true)
	s.submitOnce(active, locks.Command{Op: locks.OpCancelTicket, Key: key, Ticket: wait.Ticket})
	s.submitOnce(active, wait)
	active.crash()
	w.run(time.Second)
	if r := s.submitOnce(successor, wait); r.Code != locks.Queued || len(s.checker.enqueuedAt[wait.Ticket]) != 2 {
		s.checker.fail("n1 responds with %v, and the ticket was enqueued at %v; want Queued and two enqueues", r.Code, s.checker.enqueuedAt[wait.Ticket])
	}
	s.checker.noLoss = true
	s.checker.recordAckedWaiter(successor, wait.Ticket)
	s.checker.checkNewEpoch(successor)
}
