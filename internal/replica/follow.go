package replica

// followPhase is the state of a follower's replication stream.
type followPhase uint8

const (
	phaseIdle      followPhase = iota // no stream; the next request is sent at retryAt
	phaseRequested                    // a Follow or Fetch has been sent
	phaseSnapshot                     // a snapshot is partly received
	phaseInSync                       // the state equals the source's at the same position
)

// followState tracks the stream that this node receives. The source is the active node or, during
// an election, the peer whose newer state is being fetched.
type followState struct {
	source        Rank
	link          LinkID
	streamID      uint64
	phase         followPhase
	isFetch       bool
	needSnapshot  bool     // the state is corrupt; request a snapshot
	mergedOn      LinkID   // the link on which this state has just been merged; 0 = none
	partialMerged bool     // the source has merged this partial state; follow as if it were empty
	phaseSince    Time     // when the request was sent or the stream got in sync
	syncedFrom    Position // the position at which the stream got in sync
	fetchUpTo     Position // with isFetch, the position that the source had reported
	acked         Position // with Config.Journal, the last position acknowledged
	retryAt       Time     // in phaseIdle, when to send the next Follow
	progress      followerProgress
}

func (f *followState) isSynced() bool {
	return f.source != Nobody && !f.isFetch && f.phase == phaseInSync
}

// isCurrentStream reports whether a message from r with this ID belongs to the current stream.
// Other messages were still in flight from an earlier one.
func (m *Machine) isCurrentStream(r Rank, id uint64) bool {
	f := &m.follow
	return f.phase != phaseIdle && f.source == r && f.streamID == id && f.link == m.peers[r].link && m.role != Active
}

// checkFollow keeps a stream open from the active node, requesting a new one when needed.
func (m *Machine) checkFollow() {
	if m.role == Active {
		return
	}
	f, r := &m.follow, m.activePeer()
	switch {
	case r == Nobody:
		if f.source != Nobody && !f.isFetch {
			m.stopFollowing()
		}
	case m.offer.target == r:
		// The local state is being offered to it. Follow again after the merge.
	case f.source != r || f.isFetch:
		m.stopFollowing()
		m.sendFollow(r)
	case m.peers[r].link != f.link:
		f.phase = phaseIdle
		m.sendFollow(r)
	case f.phase == phaseIdle && m.now >= f.retryAt,
		f.phase == phaseRequested && m.now.Sub(f.phaseSince) >= m.cfg.FailureTimeout:
		m.sendFollow(r)
	}
}

func (m *Machine) stopFollowing() {
	m.dropFetchedState()
	m.follow = followState{source: Nobody, needSnapshot: m.follow.needSnapshot}
}

// sendFollow requests the active node's stream from the current position.
func (m *Machine) sendFollow(r Rank) {
	f := &m.follow
	f.source = r
	if m.peers[r].link == 0 {
		return
	}
	// The lineage does not show a merge of a partial state, nor of one that is older than all its entries.
	merged := (f.partialMerged && !m.stateComplete) || f.mergedOn == m.peers[r].link
	*f = followState{source: r, link: m.peers[r].link, streamID: m.nextID(), phase: phaseRequested,
		phaseSince: m.now, needSnapshot: f.needSnapshot, partialMerged: f.partialMerged}
	if merged {
		m.sendControl(r, &Follow{ID: f.streamID, NeedSnapshot: true})
		return
	}
	from := m.pos
	if from == m.unansweredTail.upTo { // a snapshot discards it
		from = m.unansweredTail.after
	}
	m.sendControl(r, &Follow{ID: f.streamID, Position: from, Lineage: m.lineage, StateComplete: m.stateComplete, NeedSnapshot: f.needSnapshot || from != m.pos})
}

// resync abandons the stream. The next one is requested after a delay, so that a permanently faulty
// source does not cause a busy loop.
func (m *Machine) resync(fact Fact, text string) {
	m.emitNote(fact, m.follow.source, text)
	m.follow.phase, m.follow.retryAt = phaseIdle, m.now.Add(m.cfg.Heartbeat)
}

func (m *Machine) handleResume(r Rank, msg *Resume) {
	if m.isCurrentStream(r, msg.ID) && m.follow.phase == phaseRequested && !m.follow.isFetch {
		m.markInSync()
	}
}

// markInSync records that the state equals the active node's at the current position, and
// acknowledges it.
func (m *Machine) markInSync() {
	m.follow.phase = phaseInSync
	m.follow.phaseSince = m.now
	m.follow.needSnapshot = false
	m.follow.syncedFrom = m.pos
	m.stateComplete = true
	if m.role == Joining {
		m.changeRole(Standby, WhySynced)
	}
	m.sendAck()
}

// sendAck acknowledges the current position or, with Config.Journal, the durable one if it has
// advanced.
func (m *Machine) sendAck() {
	f, at := &m.follow, m.pos
	if m.cfg.Journal {
		at = m.journal.durable
		if at.Less(f.syncedFrom) || at == f.acked {
			return
		}
		f.acked = at
	}
	m.sendControl(f.source, &Ack{ID: f.streamID, Position: at})
}

// handleStream logs and applies replicated events. They must follow the current position without a
// gap, or begin an epoch whose predecessor ended at that position.
func (m *Machine) handleStream(r Rank, msg *Stream) {
	f := &m.follow
	if !m.isCurrentStream(r, msg.ID) || (f.phase == phaseRequested && !f.isFetch) {
		return
	}
	n, ok := countEvents(msg.Events)
	switch {
	case !ok || n == 0:
		m.resync(FactGap, "broken run of events")
		return
	case msg.Epoch == m.pos.Epoch && msg.First == m.pos.Seq+1:
	case msg.Epoch > m.pos.Epoch && msg.First == 1 && msg.Prev == m.pos:
		m.lineage = msg.Lineage
		m.pos = Position{Epoch: msg.Epoch}
		m.observeToken(Token(msg.Epoch))
		m.log.beginEpoch(msg.Epoch, m.lineage)
	default:
		m.resync(FactGap, "expected what follows "+m.pos.String()+", got "+Position{msg.Epoch, msg.First}.String())
		return
	}
	m.pos.Seq += Seq(n)
	m.log.append(msg.Events, n)
	m.observeToken(msg.Highest)
	if !f.isFetch {
		m.sendAck() // safe before Apply, which runs before any other input
	}
	m.actions.emit(Apply{Run: msg.Events})
}

// handleChunk applies a snapshot chunk. The first chunk replaces the local state, which is then
// incomplete until the last.
func (m *Machine) handleChunk(r Rank, msg *Chunk) {
	f := &m.follow
	if !m.isCurrentStream(r, msg.ID) || f.isFetch || f.phase == phaseInSync {
		return
	}
	if _, ok := countEvents(msg.Events); !ok {
		m.resync(FactGap, "broken chunk")
		return
	}
	switch {
	case msg.First && f.phase == phaseRequested:
		f.phase, m.stateComplete = phaseSnapshot, false
		m.replacements++
		m.pos, m.lineage = msg.Position, msg.Lineage
		m.log.reset(m.pos, m.lineage)
		if m.role == Standby {
			m.changeRole(Joining, WhySnapshot)
		}
	case msg.First || f.phase != phaseSnapshot || msg.Position != m.pos:
		m.resync(FactGap, "a chunk of "+msg.Position.String()+" at "+m.pos.String())
		return
	}
	m.observeToken(max(msg.Highest, Token(msg.Position.Epoch)))
	m.actions.emit(Apply{Run: msg.Events})
	if msg.Last {
		m.markInSync()
	}
}

// handleLost handles the sender's cancellation of a stream or an offer.
func (m *Machine) handleLost(r Rank, msg *Lost) {
	if m.incoming[r].offerID == msg.ID && m.peersSendingState.has(r) {
		m.dropIncoming(r, "taken back")
	}
	if !m.isCurrentStream(r, msg.ID) {
		return
	}
	if m.follow.isFetch {
		m.stopFollowing()
		return
	}
	m.resync(FactStreamLost, "")
}
