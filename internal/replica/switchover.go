package replica

// switchover is the active node's state while it transfers its role to a standby.
type switchover struct {
	inProgress      bool
	reason          Why
	maxRank         Rank // only nodes up to this rank are candidates
	requestedTarget Rank // the node that the operator chose, or Nobody for any
	tried           rankSet
	failedAtStep    uint64 // the value of Machine.stepCount when the last candidate failed

	// The current candidate.
	target      Rank // Nobody if none has been chosen
	link        LinkID
	prepareID   uint64
	startedAt   Time
	prepareSent bool
}

// handleSwitchoverRequest starts a switchover for an operator, or because clients cannot reach this
// node. Failback is suspended afterwards; see failbackSuspendedFor.
func (m *Machine) handleSwitchoverRequest(to Rank, why Why) {
	isBusy := m.switchover.inProgress || m.freezeCauses != 0 || m.activationReason != 0
	isPeer := to >= 0 && int(to) < len(m.cfg.Names) && to != m.self
	if m.role != Active || isBusy || (to != Nobody && !isPeer) {
		m.emitNote(FactSwitchoverFailed, to, "not active, busy, or no such node")
		return
	}
	m.startSwitchover(why, MaxNodes, to)
}

func (m *Machine) startSwitchover(why Why, limit, only Rank) {
	m.switchover = switchover{inProgress: true, reason: why, maxRank: limit, requestedTarget: only, target: Nobody}
}

// checkSwitchover starts a switchover if the node is stopping, or its journal is failing or slow, and
// tries the candidates in turn.
func (m *Machine) checkSwitchover() {
	if m.role != Active {
		return
	}
	if !m.switchover.inProgress && m.freezeCauses == 0 {
		switch {
		case m.shouldWaitForMerge():
		case m.stopping:
			m.startSwitchover(WhyStop, MaxNodes, Nobody)
		case m.journal.failing && m.peersSendingState.isEmpty() && m.now >= m.journal.nextSwitchoverAt:
			m.journal.nextSwitchoverAt = m.now.Add(retryInterval)
			m.startSwitchover(WhyJournalFailing, MaxNodes, Nobody)
		case m.shouldLeaveSlowDisk():
			m.leaveSlowDisk()
		}
	}
	h := &m.switchover
	switch {
	case !h.inProgress:
	case h.target == Nobody && m.freezeCauses != 0:
		m.failSwitchover("something else froze the service")
	case h.target == Nobody && h.failedAtStep == m.stepCount:
		// Let the owner start on the parked requests before freezing again.
	case h.target == Nobody:
		m.tryNextCandidate()
		m.stepDownIfJournalFailing()
	case m.freezeCauses&^freezeSwitchover != 0:
		m.failCandidate("something else froze the service")
	case m.peers[h.target].link != h.link || !m.isAlive(h.target):
		m.failCandidate("the link broke")
	case m.now.Sub(h.startedAt) >= m.prepareTimeout():
		m.failCandidate("not in sync in time")
	}
}

// tryNextCandidate freezes the node and begins to prepare the highest-priority synced standby that
// has not been tried. One with a drawback comes last, and only if this node has to give up its role.
func (m *Machine) tryNextCandidate() {
	h := &m.switchover
	if m.stopping { // a shutdown overrides the original reason: any node will do, and failback stays enabled
		h.reason = WhyStop
		h.maxRank = MaxNodes
		h.requestedTarget = Nobody
	}
	h.target = m.bestCandidate()
	if h.target == Nobody {
		switch {
		case !m.shouldWaitForStandby():
			m.failSwitchover("no synced standby is left to try")
		case m.now.Sub(h.startedAt) >= m.prepareTimeout()+retryInterval:
			h.tried = 0 // retry them all; they may have been slow only briefly
		}
		return
	}
	h.tried.add(h.target)
	h.link = m.peers[h.target].link
	h.prepareID = m.nextID()
	h.startedAt = m.now
	h.prepareSent = false
	m.emitNote(FactSwitchover, h.target, h.reason.String())
	m.freeze(freezeSwitchover)
	m.actions.emit(HashState{For: HashPrepare})
}

func (m *Machine) isSwitchoverCandidate(r Rank) bool {
	return m.canTakeOver(r) && m.outbound[r].synced && !m.peers[r].heartbeat.RecoveringFromPause
}

func (m *Machine) sendPrepare(hash uint64) {
	h := &m.switchover
	if h.target == Nobody || h.prepareSent {
		return
	}
	h.prepareSent = true
	m.sendControl(h.target, &Prepare{ID: h.prepareID, Position: m.pos, Highest: m.highestToken, Hash: hash})
}

// failCandidate gives up on the current candidate and unfreezes. The next candidate is tried in a
// later step, after the owner has started on the parked requests.
func (m *Machine) failCandidate(text string) {
	m.emitNote(FactSwitchoverFailed, m.switchover.target, text)
	m.switchover.target, m.switchover.failedAtStep = Nobody, m.stepCount
	m.unfreeze(freezeSwitchover)
}

// failSwitchover ends an unsuccessful switchover. A stopping node exits anyway.
func (m *Machine) failSwitchover(text string) {
	if !m.stopping || len(m.cfg.Names) > 1 { // stopping a single node is not a failed switchover
		m.emitNote(FactSwitchoverFailed, Nobody, text)
	}
	m.resetSwitchover()
	if m.stopping && m.freezeCauses == 0 {
		m.actions.emit(Moved{To: Nobody})
		m.exit(false, "stopped without a successor")
	}
}

// interruptSwitchover cancels the switchover so that another state can be merged first. A stopping
// node starts a new one afterwards.
func (m *Machine) interruptSwitchover(text string) {
	m.emitNote(FactSwitchoverFailed, Nobody, text)
	m.resetSwitchover()
}

func (m *Machine) resetSwitchover() {
	m.switchover = switchover{target: Nobody}
	m.unfreeze(freezeSwitchover)
}

// handlePrepared completes the switchover if the target is ready. Once Activate is sent, this node
// is a standby and grants nothing more in this epoch, even if the message is lost.
func (m *Machine) handlePrepared(r Rank, msg *Prepared) {
	h := &m.switchover
	if !h.inProgress || h.target != r || !h.prepareSent || h.prepareID != msg.ID ||
		m.peers[r].link != h.link || m.freezeCauses != freezeSwitchover {
		return
	}
	if !msg.OK {
		m.failCandidate("its state differs, or it follows nobody")
		return
	}
	if m.now.Sub(h.startedAt) >= m.prepareTimeout() {
		m.failCandidate("not in sync in time")
		return
	}
	a := &Activate{ID: h.prepareID, Position: m.pos, Highest: m.highestToken, Why: h.reason, FailbackAges: m.damping.ages(m.now)}
	a.SuspendedFor = m.failbackSuspendedFor(h.target, h.reason)
	a.FailbackSuspended = a.SuspendedFor != 0
	if h.reason == WhyFailback {
		m.damping.recordFailback(m.now)
	}
	m.openGate(m.pos)
	if m.cfg.Journal {
		m.actions.emit(ReleaseGate{Position: m.pos, Durable: true})
	}
	m.sendControl(r, a)
	m.recordLaggingStandbys()
	m.becomeStandby(h.reason)
}

// becomeStandby ends this node's epoch and cancels its streams and incoming offers.
func (m *Machine) becomeStandby(why Why) {
	m.redirect = pendingRedirect{pending: true, frozenAt: m.now}
	if m.freezeCauses != 0 {
		m.redirect.frozenAt = m.frozenAt
	}
	m.freezeCauses, m.ownerFrozen = 0, false
	m.switchover = switchover{target: Nobody}
	m.election = election{}
	m.refuseAllIncoming("not active any more")
	m.forEachPeer(func(r Rank, _ *peer) {
		if m.outbound[r].kind != transferNone {
			m.sendControl(r, &Lost{ID: m.outbound[r].id})
		}
		m.outbound[r] = bulkTransfer{pullPending: m.outbound[r].pullPending}
	})
	m.follow = followState{source: Nobody}
	m.unreachableActive = Nobody
	m.pause.mustStepDown = false
	m.damping.suspended = false
	m.actions.emit(BecomeStandby{})
	m.changeRole(Standby, why)
}

// pendingRedirect records that a node has stepped down and has yet to redirect its parked requests.
type pendingRedirect struct {
	pending  bool
	frozenAt Time // when the freeze began
}

// checkPendingRedirect redirects the parked requests once a new active node is seen, or after
// maxFreeze.
func (m *Machine) checkPendingRedirect() {
	if !m.redirect.pending {
		return
	}
	to := m.activePeer()
	if to == Nobody && len(m.cfg.Names) > 1 && m.now.Sub(m.redirect.frozenAt) < m.maxFreeze() {
		return
	}
	m.redirect = pendingRedirect{}
	m.actions.emit(Moved{To: to})
}
