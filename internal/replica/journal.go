package replica

// journalState is what the owner has reported about its journal.
type journalState struct {
	durable          Position // the state up to this position is on disk
	failing          bool     // writes fail, and replies are configured to wait for them
	steppingDown     bool     // PrepareStepDown has been emitted, and the owner has yet to respond
	nextSwitchoverAt Time     // while failing, when the active node may next attempt a switchover
}

// isFullyJournaled reports whether the whole state is durable, or need not be. A switchover target
// waits for this, because the active node then releases all its pending replies.
func (m *Machine) isFullyJournaled() bool { return !m.cfg.Journal || !m.journal.durable.Less(m.pos) }

// handleJournaled records the durable position and, on a follower, acknowledges it.
func (m *Machine) handleJournaled(at Position) {
	m.journal.durable = at
	m.disk.meter.Completed(m.now)
	if m.follow.isSynced() {
		m.sendAck()
	}
}

// setJournalFailing makes the node ineligible for promotion while it cannot write its journal. An
// active node switches over, or stops serving if no standby can take over. A follower keeps
// following but acknowledges nothing, and the active node does not wait for it. If it acknowledged
// what it has only in memory, the active node would trim tombstones, and after a restart this
// node's old journal could bring back grants that have ended.
func (m *Machine) setJournalFailing(failing bool) {
	m.journal.failing, m.journal.nextSwitchoverAt = failing, 0
}

// stepDownIfJournalFailing demotes an active node whose journal is failing once no switchover
// candidate is left. Incoming offers are merged first.
func (m *Machine) stepDownIfJournalFailing() {
	if m.journal.failing && !m.switchover.inProgress && !m.stopping && m.freezeCauses == 0 && m.peersSendingState.isEmpty() {
		m.journal.steppingDown = true
		m.actions.emit(PrepareStepDown{})
	}
}

func (m *Machine) handleStepDownPrepared() {
	m.journal.steppingDown = false
	m.becomeStandby(WhyJournalFailing)
}
