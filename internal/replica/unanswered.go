package replica

// An active node journals an event before a standby has it, so after a crash its journal usually ends
// with grants that were never answered. They may conflict with the successor's, although no key had two
// holders. The merge must not report those as a split brain.
//
// The crashed node knows from its journal that all its replies waited for a standby. The node that
// merges knows that every such standby took part in the election, and so that nothing they had was lost.

// checkAwaitsStandby reports when a standby comes to have every event that this node has answered, or
// that may cease to be so.
func (m *Machine) checkAwaitsStandby() {
	awaits := false
	if m.role == Active && m.cfg.Ack && m.cfg.Journal && !m.gate.noStandby {
		m.forEachPeer(func(r Rank, _ *peer) {
			out := &m.outbound[r]
			hasAll := !out.acked.Less(m.gate.releasedUpTo) && !out.acked.Less(m.gate.inheritedUpTo)
			awaits = awaits || (m.canTakeOver(r) && out.synced && hasAll)
		})
	}
	if awaits != m.restart.awaitsStandby {
		m.restart.awaitsStandby = awaits
		m.actions.emit(AwaitsStandby{Awaits: awaits})
	}
}

// awaitedStandby reports whether the state is still that of a journal that ended with AwaitsStandby.
func (m *Machine) awaitedStandby() bool { return m.cfg.AwaitedStandby && m.pos == m.cfg.Position }

// noteCrashedEpochs records, during an election, the epoch of each lost active node whose standbys are
// all present, and have not restarted.
func (m *Machine) noteCrashedEpochs() {
	m.forEachPeer(func(lost Rank, p *peer) {
		last := &p.heartbeat
		if last.Role != Active || m.pos.Epoch > last.Position.Epoch { // an earlier election has judged that
			return
		}
		allPresent := m.hasJoined
		m.forEachPeer(func(r Rank, standby *peer) {
			isPresent := m.isAlive(r) && standby.heartbeat.ExcusedFromWait
			allPresent = allPresent && (isPresent || !last.AlivePeers.has(r))
		})
		m.restart.crashedEpochs[lost] = 0
		if allPresent {
			m.restart.crashedEpochs[lost] = last.Position.Epoch
		}
	})
}

// isUnanswered reports whether the events that only r's offered state has are known to be unanswered.
func (m *Machine) isUnanswered(r Rank, o *Offer) bool {
	return o.AwaitedStandby && o.Position.Epoch == m.restart.crashedEpochs[r]
}
