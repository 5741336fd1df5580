package holdfasttest

import (
	"errors"
	"slices"
	"time"

	"holdfast/client"
	"holdfast/internal/node"
)

// Advance moves the server's clock forward, with all leases and waits. Clients keep
// their own clocks and learn of lost locks from the server. A cluster advances in
// steps of half a second, so long durations take some real time.
func (s *Server) Advance(d time.Duration) {
	if d < 0 {
		s.fail("Advance(%v): time does not go back", d)
	}
	for d > 0 {
		step := d
		if len(s.proxies) > 1 {
			step = min(d, heartbeat/2)
		}
		s.clock.advancedNanos.Add(int64(step))
		d -= step
		for _, p := range s.runningNodes() {
			p.node.RunDue()
		}
		s.network.waitIdle()
	}
	for _, p := range s.runningNodes() {
		p.node.Wake()
	}
}

// SetDelay delays every response by d, on existing connections too. A long delay
// simulates a hung server; zero delivers everything at once.
func (s *Server) SetDelay(d time.Duration) {
	for _, p := range s.proxies {
		p.setDelay(d)
	}
}

// KillActive crashes the active node and returns once another is active. Locks and
// queues are kept, and no lease expires for two seconds. If it was the last node, all
// state is lost and the server is down until Restart.
func (s *Server) KillActive() {
	all := s.activeNodes()
	if len(all) != 1 {
		s.fail("KillActive: %d nodes are active", len(all))
	}
	all[0].crash()
	if s.canServe(len(s.runningNodes())) && !s.await(s.isStable) {
		s.fail("KillActive: no other node took over")
	}
}

// HandOver switches over to the next node without losing state, as in an upgrade.
func (s *Server) HandOver() {
	all := s.activeNodes()
	if len(all) != 1 || len(s.runningNodes()) < 2 {
		s.fail("HandOver: needs one active node and one that follows it; %d are active of %d", len(all), len(s.runningNodes()))
	}
	// Retry a failed switchover: on a busy machine the target may be too slow.
	if !s.await(func() bool { return all[0].node.Switchover("") == node.SwitchoverNotActive && s.isStable() }) {
		s.fail("HandOver: no other node took over")
	}
}

// Restart starts all nodes that are down and returns once they have joined. If all
// were down, the locks are gone, but tokens continue above all earlier ones.
func (s *Server) Restart() {
	if err := s.startAll(); err != nil {
		s.fail("Restart: %v", err)
	}
}

func (s *Server) startAll() error {
	for rank := range s.proxies {
		if s.isRunning(rank) {
			continue
		}
		if err := s.startNode(rank); err != nil {
			return err
		}
	}
	if !s.await(s.isStable) {
		return errors.New("the nodes do not come together")
	}
	return nil
}

func (s *Server) isRunning(rank int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes[rank] != nil
}

// Partition isolates the active node from the others, one of which becomes active too.
// Connected clients stay with the old node; new connections reach only the others. It
// returns once both sides serve. Each starts with the existing locks and can grant a
// key that the other has granted.
func (s *Server) Partition() {
	all := s.activeNodes()
	if len(all) != 1 || len(s.runningNodes()) < 2 {
		s.fail("Partition: needs one active node and one that follows it; %d are active of %d", len(all), len(s.runningNodes()))
	}
	// Wait for the first connections: a client that first reaches another node when that is already
	// active would switch to it.
	for late := time.Now().Add(awaitTimeout); !s.clientsHaveDialled(); time.Sleep(time.Millisecond) { // there is no event to wait for
		if time.Now().After(late) {
			s.fail("Partition: a client does not come to an end with its first connections")
		}
	}
	s.proxies[all[0].rank].setRefusing(true)
	s.network.isolate(all[0].rank)
	settled := func() bool {
		others := slices.ContainsFunc(s.activeNodes(), func(p *process) bool { return p != all[0] })
		return all[0].isActive() == s.canServe(1) && others == s.canServe(len(s.runningNodes())-1)
	}
	if !s.await(settled) {
		s.fail("Partition: no other node took over")
	}
}

// clientsHaveDialled reports whether every client has tried to connect to every node.
func (s *Server) clientsHaveDialled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.clients {
		if slices.ContainsFunc(c.Status().Conns, func(n client.ConnStatus) bool { return !n.Connected && n.Err == nil }) {
			return false
		}
	}
	return true
}

// Heal ends a partition and returns once one node is active and the others follow it.
// Of two holders of a key, the one with the lower token loses its lock.
func (s *Server) Heal() {
	for _, p := range s.proxies {
		p.setRefusing(false)
	}
	s.network.heal()
	if !s.await(s.isStable) {
		s.fail("Heal: the nodes do not come together")
	}
}

// isStable reports whether exactly one node is active and knows that all other running nodes are in
// sync. The standbys' own view is not enough: until the active node knows, it responds without
// waiting for them.
func (s *Server) isStable() bool {
	all := s.activeNodes()
	if len(all) != 1 {
		return false
	}
	for _, m := range all[0].node.Members() {
		if s.isRunning(m.Rank) && !(m.Alive && m.Synced) {
			return false
		}
	}
	// A deposed Raft leader that has not heard of the new term becomes active again for a moment
	// when its links return.
	return s.raft == nil || !slices.ContainsFunc(s.runningNodes(), func(p *process) bool { return p.raftTerm() != all[0].raftTerm() })
}

func (p *process) raftTerm() uint64 {
	if q := p.node.Status().Quorum; q != nil {
		return q.Term
	}
	return 0
}

// canServe reports whether that many connected nodes can elect an active node.
func (s *Server) canServe(nodes int) bool {
	return nodes > 0 && (s.raft == nil || 2*nodes > len(s.proxies))
}
