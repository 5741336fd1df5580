package replica

// silentSourceTimeouts is for how many failure-detection timeouts the source of a newer state may be
// silent before the candidate does without it. On a narrow link the transfer itself can hold up the
// heartbeats, and the next link shows that the source is active.
const silentSourceTimeouts = 3

// catchUp is rule 5: fetch the newest state from the live peers. It returns true once no peer is
// ahead. A standby that needs longer than fetchTimeout steps aside, so that the peer serves. If the
// peer cannot, the fetch continues for up to Config.RestartWait.
func (m *Machine) catchUp() bool {
	e := &m.election
	ahead := m.mostAdvancedPeer(e.fetchTried)
	if ahead == Nobody {
		return true
	}
	if e.fetchedFrom.isEmpty() {
		e.fetchStartedAt = m.now
	}
	e.fetchedFrom.add(ahead)
	switch took := m.now.Sub(e.fetchStartedAt); {
	case took >= m.fetchTimeout() && m.role == Standby:
		m.stepAside(WhyBehind)
	case took >= max(m.cfg.RestartWait, m.fetchTimeout()):
		m.emitNote(FactBehind, ahead, "has "+m.peers[ahead].heartbeat.Position.String())
		return true
	case m.peers[ahead].link != 0 && m.isAlive(ahead) && !m.isFetchingFrom(ahead):
		m.stopFollowing()
		m.startFetch(ahead)
	}
	return false
}

// mostAdvancedPeer returns the running peer with the newest complete state, or Nobody if the local
// state is complete and at least as new. Partial states are not worth fetching.
func (m *Machine) mostAdvancedPeer(exclude rankSet) Rank {
	best := Nobody
	stateComplete := m.stateComplete
	pos := m.pos
	m.forEachPeer(func(r Rank, p *peer) {
		s := &p.heartbeat
		running := m.isAlive(r) || m.isSilentSource(r)
		if running && !exclude.has(r) && s.StateComplete && (!stateComplete || pos.Less(s.Position)) {
			best = r
			stateComplete = true
			pos = s.Position
		}
	})
	return best
}

// isSilentSource reports whether r may be silent only because this node is catching up with it: by a
// fetch, or as a follower that has yet to reach its epoch. Any other failover does not wait.
func (m *Machine) isSilentSource(r Rank) bool {
	p := &m.peers[r]
	lacksEpoch := p.heartbeat.Role == Active && (!m.stateComplete || m.pos.Epoch < p.heartbeat.Position.Epoch)
	limit := silentSourceTimeouts*m.cfg.FailureTimeout + linkRoundTrips*p.roundTrip.estimate
	return (lacksEpoch || m.election.fetchedFrom.has(r)) && !p.dead && m.now.Sub(p.lastHeardAt) < limit
}

// isFetchingFrom reports whether a fetch from r is in progress, or waits to be retried. A source does
// not send what it receives after it has served the fetch.
func (m *Machine) isFetchingFrom(r Rank) bool {
	switch f := &m.follow; {
	case !f.isFetch || f.source != r || f.link != m.peers[r].link:
		return false
	case f.phase == phaseIdle:
		return m.now < f.retryAt
	default:
		return !m.stateComplete || m.pos.Less(f.fetchUpTo)
	}
}

func (m *Machine) startFetch(r Rank) {
	p := &m.peers[r]
	m.follow = followState{source: r, link: p.link, streamID: m.nextID(), phase: phaseRequested, isFetch: true, phaseSince: m.now, fetchUpTo: p.heartbeat.Position}
	m.sendControl(r, &Fetch{ID: m.follow.streamID, Position: m.pos, Lineage: m.lineage, StateComplete: m.stateComplete})
}

// checkCatchUpFreeze unfreezes a newly promoted node once it has the diverged peers' states, or the
// deadline has passed and none of them is sending. A peer that fails meanwhile may return with its
// journal.
func (m *Machine) checkCatchUpFreeze() {
	if m.freezeCauses&freezeCatchUp == 0 {
		return
	}
	e := &m.election
	m.forEachPeer(func(r Rank, p *peer) {
		if said := &p.heartbeat; said.StateComplete && m.lineage.covers(m.pos, said.Position) { // another peer has offered it
			e.diverged.remove(r)
		}
	})
	sending := e.diverged & m.peersSendingState
	if m.now >= e.deadline && !e.diverged.isEmpty() && sending.isEmpty() {
		m.emitNote(FactBehind, e.diverged.highestPriority(), "has not offered its state in time")
		e.diverged = 0
	}
	if e.diverged.isEmpty() {
		m.election = election{}
		m.unfreeze(freezeCatchUp)
	}
}
