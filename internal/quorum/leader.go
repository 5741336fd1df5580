package quorum

import (
	"cmp"

	"holdfast/internal/replica"
)

// epochState describes a period in which this node serves. It lies within one Raft term.
type epochState struct {
	active           bool
	term             uint64
	position         replica.Position // the table's position, which is ahead of the log
	positionAtStop   replica.Position // what it was when a shutdown was requested
	unproposedEvents []byte           // decided and not yet proposed
	eventsDueAt      replica.Time     // when unproposedEvents get a batch although nothing waits for it
	batchAwaited     bool             // a barrier waits for the next batch
	batchCount       replica.Seq      // batches proposed so far
	frozen           bool             // the node was told to park requests
	memberToRemove   string           // the member that an operator wants removed
	pipeline         pipeline
	endIndex         uint64 // the last index of the log when the epoch ended; 0 while it lasts
}

// MayServe reports whether the node may decide requests. It needs no proof of
// leadership, because no reply leaves before a later entry has committed.
func (e *Engine) MayServe(replica.Time) bool { return e.epoch.active && !e.epoch.frozen }

// Frozen reports whether the node must park requests.
func (e *Engine) Frozen() bool { return e.epoch.frozen }

// Barrier requests a batch, empty if need be, and returns what ReleaseGate will name when it commits.
func (e *Engine) Barrier() replica.Position {
	if !e.transfer.inProgress() { // reads must not hold up a switchover
		e.epoch.batchAwaited = true
	}
	return replica.Position{Epoch: e.epoch.position.Epoch, Seq: e.epoch.batchCount + 1}
}

// Pending reports whether a Tick would propose a batch now. A step with events does not,
// so that they and the Barrier of their replies share one entry.
func (e *Engine) Pending() bool { return e.epoch.active && e.batchDue() && e.mayPropose() }

func (e *Engine) queueEvents(events []byte, count int, highest replica.Token) {
	ep := &e.epoch
	if len(ep.unproposedEvents) == 0 {
		ep.eventsDueAt = e.now.Add(ep.pipeline.linger())
	}
	ep.unproposedEvents = append(ep.unproposedEvents, events...)
	ep.position.Seq += replica.Seq(count)
	e.mesh.ObserveToken(highest)
	if len(ep.unproposedEvents) >= e.cfg.BatchBytes {
		e.freeze()
	}
}

func (e *Engine) freeze() {
	if !e.epoch.frozen {
		e.epoch.frozen = true
		e.emit(replica.Freeze{})
	}
}

// isIdleLeader reports whether this node leads and has applied its whole log, which includes the
// first entry of its term.
func (e *Engine) isIdleLeader() bool { return e.isLeader() && e.table.applied == e.lastIndex() }

// resumeService starts an epoch or ends a freeze.
func (e *Engine) resumeService() {
	ep := &e.epoch
	switch {
	case e.stopDeadline != 0 && !ep.active:
	case !ep.active && e.mayActivate():
		why := replica.WhyFailover
		if e.table.position.IsZero() {
			why = replica.WhyStart
		}
		e.mesh.SetRole(replica.Active, why)
		e.emit(replica.BecomeActive{PeerToken: e.Highest()})
	case ep.frozen && !e.transfer.inProgress() && len(ep.unproposedEvents) < e.cfg.BatchBytes:
		ep.frozen = false
		e.emit(replica.Unfreeze{})
	}
}

// mayActivate lets a new cluster serve only once it can survive the loss of a node.
func (e *Engine) mayActivate() bool {
	formed := !e.table.position.IsZero() || e.members.voterCount() >= MinVoters
	return e.isIdleLeader() && e.table.complete && formed && e.majorityAlive() && !e.diskStalled() && !e.mustProveLeadership()
}

// mustProveLeadership reports whether the log has not grown since an epoch ended. A node that still leads
// may have been deposed without knowing, so it commits a new entry before it activates again.
func (e *Engine) mustProveLeadership() bool { return e.lastIndex() == e.epoch.endIndex }

func (e *Engine) beginEpoch(in replica.Activated) {
	e.epoch = epochState{active: true, term: e.hardState.GetTerm(), position: replica.Position{Epoch: in.Epoch}, batchAwaited: true}
	e.transfer = leaderTransfer{}
	e.queueEvents(in.Run, 1, replica.Token(in.Epoch))
}

// stepDownReason returns why this node has to stop serving, or 0.
func (e *Engine) stepDownReason() replica.Why {
	switch {
	case !e.epoch.active:
		return 0
	case e.hardState.GetTerm() != e.epoch.term:
		return cmp.Or(e.transfer.reason, replica.WhyNewTerm)
	case e.diskStalled():
		return replica.WhyDiskStalled
	case !e.isLeader() || !e.majorityAlive():
		return replica.WhyNoQuorum
	}
	return 0
}

func (e *Engine) endEpoch(why replica.Why) {
	speculative := e.epoch.position != e.table.position
	e.epoch = epochState{endIndex: e.lastIndex()}
	if why == replica.WhyDiskStalled {
		e.disk.silentUntil = e.now.Add(e.nodeCfg.FailureTimeout * 3 / 2)
	}
	e.awaitSuccessor()
	e.mesh.SetRole(replica.Standby, why)
	e.emit(replica.BecomeStandby{})
	if speculative {
		e.rebuildTable(why)
	}
}
