package replica

// refusalsOfStoppedPeer is how many refused dials after a stop request show that a peer is not
// running. The first may have been in flight, but dials do not overlap, so the second began later.
const refusalsOfStoppedPeer = 2

// laggingStandbys are the standbys that lacked events when this node last switched over.
type laggingStandbys struct {
	ranks rankSet
	need  Position // the position of the switchover
}

// handleStop begins a graceful shutdown. An active node switches over first. It contacts every peer
// again, because one that was down or stopping a moment ago may have restarted since.
func (m *Machine) handleStop() {
	if m.stopping {
		return
	}
	m.stopping, m.stopRequestedAt = true, m.now
	m.checkExit()
	if m.exiting {
		return
	}
	m.probePeers()
	m.forEachPeer(func(r Rank, p *peer) {
		p.refusedDials = 0
		m.redialForShutdown(r)
	})
}

// redialForShutdown requests a dial without backoff while a shutdown has yet to learn whether a
// peer is running.
func (m *Machine) redialForShutdown(r Rank) {
	if p := &m.peers[r]; m.stopping && !m.exiting && p.link == 0 && p.refusedDials < refusalsOfStoppedPeer {
		m.actions.emit(Redial{Peer: r})
	}
}

// countRefusedDial records that a peer's port has refused a connection.
func (m *Machine) countRefusedDial(in DialFailed) {
	m.forEachPeer(func(r Rank, p *peer) {
		if r == in.Peer && in.Refused && p.link == 0 {
			p.refusedDials++
			m.redialForShutdown(r)
		}
	})
}

// mayDelayShutdown reports whether the node is stopping and has time left to wait for its peers.
func (m *Machine) mayDelayShutdown() bool {
	return m.stopping && m.now.Sub(m.stopRequestedAt) < m.shutdownWaitTimeout()
}

// shouldWaitForStandby reports whether a stopping node should keep serving until a peer is in sync.
// In a rolling restart the previous node may have only just returned, and exiting now would leave
// it with a partial or empty state.
func (m *Machine) shouldWaitForStandby() bool {
	possible := m.hasLinkWithoutHello() // it may lead to a standby
	m.forEachPeer(func(r Rank, _ *peer) { possible = possible || !m.isRuledOut(r) })
	return possible && m.mayDelayShutdown()
}

// isRuledOut reports whether a peer has shown, since the stop request, that it cannot take over.
// A refused dial shows that only at an address that has worked, so a peer that has been down since
// this node started delays the shutdown by the failure timeout.
func (m *Machine) isRuledOut(r Rank) bool {
	p := &m.peers[r]
	if p.link != 0 {
		return m.hasAnsweredProbe(r) && (p.heartbeat.Stopping || p.heartbeat.Ineligible)
	}
	silent := !m.isAlive(r) && m.now.Sub(m.stopRequestedAt) >= m.relinkTimeoutOf(p)
	return silent || (p.dead && p.refusedDials >= refusalsOfStoppedPeer)
}

// recordLaggingStandbys notes, at a switchover, which standbys have not acknowledged every event.
func (m *Machine) recordLaggingStandbys() {
	m.lagging = laggingStandbys{need: m.pos}
	m.forEachPeer(func(r Rank, _ *peer) {
		if out := &m.outbound[r]; r != m.switchover.target && out.synced && out.acked != m.pos {
			m.lagging.ranks.add(r)
		}
	})
}

// checkExit ends the shutdown of a node that is not active, once it has redirected its parked
// requests and the lagging standbys have caught up. Until then only the successor shares the last
// events with this node, and if it fails, the next one fetches them from here. The switchover itself
// does not wait for those standbys, because the slowest would then block every client.
func (m *Machine) checkExit() {
	m.forEachPeer(func(r Rank, p *peer) {
		if !m.canTakeOver(r) || (p.heartbeat.StateComplete && !p.heartbeat.Position.Less(m.lagging.need)) {
			m.lagging.ranks.remove(r)
		}
	})
	if m.stopping && m.role != Active && !m.redirect.pending && (m.lagging.ranks.isEmpty() || !m.mayDelayShutdown()) {
		m.exit(false, "stopped")
	}
}
