//go:build faults

package sim

import "testing"

// TestRaftFaults is TestFaults for Raft mode.
func TestRaftFaults(t *testing.T) {
	runMutations(t, raftMutations, "^TestRaft(Scenarios|Simulation)$", "-raft-seeds")
}

// raftMutations break the safety rules of package quorum. Each name starts with the rule's number.
var raftMutations = []mutation{
	{"2: history records what did not commit", "node/history.go", "if committed {", "if committed || true {", 5000},
	{"6: a replay repeats the history", "node/history.go", "begin.IsZero() || begin.Less(h.recordedUpTo)", "begin.IsZero()", 5000},
	{"1: a refusal does not wait for a commit", "node/deliver.go", "if len(fx.Replies) > 0 && ", "if len(fx.Replies) > 0 && !fx.Replies[0].Held && ", 100},
	{"1: a reply waits only for the entry in flight", "quorum/leader.go", "Seq: e.epoch.batchCount + 1}", "Seq: e.epoch.batchCount}", 500},
	{"1: a commit releases every batch in flight", "quorum/propose.go", "Seq: b.number}", "Seq: ep.batchCount}", 500},
	{"2: a read does not wait", "node/confirm.go", "\tn.afterCommitLocked(done)\n", "\tdone(true)\n", 1000},
	{"2: a notice does not wait", "node/feed_hooks.go", "case !n.linearizable:", "case true:", 100},
	{"3: acknowledge before fsync", "quorum/disk.go", "d.responsesAfterNext = append(d.responsesAfterNext, m.Responses...)", "e.deliverResponses(m.Responses)", 1000},
	{"3: ignore a disk error", "quorum/disk.go", "if err != nil {", "if false {", 100},
	{"4: activate before the log is applied", "quorum/leader.go", "return e.isIdleLeader() && e.table.complete && formed", "return e.isLeader() && e.table.complete && formed", 500},
	{"5: an epoch outlives its term", "quorum/leader.go", "case !e.epoch.active:", "case !e.epoch.active || e.hardState.GetTerm() != e.epoch.term:", 500},
	{"6: keep uncommitted events", "quorum/leader.go", "if speculative {", "if speculative && false {", 500},
	{"7: truncate at an incomplete checkpoint", "quorum/checkpoint.go", "if b.flags&lastChunk == 0 {", "if b.flags == 0 {", 500},
	{"8: go on with a diverged table", "quorum/replay.go", "case divergent > 0 || t.complete && e.state.Sum() != b.checksum:", "case divergent < 0:", 100},
	{"9: keep the sender's timestamps", "quorum/peers.go", "shiftTime(entry, e.now-sentAt)", "shiftTime(entry, 0)", 500},
	{"9: apply at the time of the replay", "quorum/replay.go", "e.state.Apply(b.proposedAt, b.events)", "e.state.Apply(e.now, b.events)", 100},
	{"9: a repeated acquire promises a lease that is not in the log", "locks/acquire.go", "t.replicateLease(now, id, 0, fx)", "if cl.flags&Unclaimed != 0 { t.replicateLease(now, id, 0, fx) }", 500},
	{"10: every failover restarts the grace", "locks/epoch.go", "maxPostponement = promotionGrace", "maxPostponement = time.Hour", 100},
	{"11: an inherited bound grant ends with the reattach grace", "locks/epoch.go", "t.cfg.KeepInheritedBound &&", "false &&", 500},
	{"12: tokens ignore the high-water marks", "quorum/leader.go", "BecomeActive{PeerToken: e.Highest()}", "BecomeActive{}", 100},
	{"13: a wiped node keeps its member ID", "quorum/bootstrap.go", "Member: e.randomID()", "Member: uint64(e.nodeCfg.Rank) + 1", 100},
	{"13: ignore a commit beyond the log", "quorum/peers.go", "\tcurrent := ", "\tm.Commit = new(min(m.GetCommit(), e.lastIndex()))\n\tcurrent := ", 100},
	{"14: a former member helps to found a cluster", "quorum/peers.go", "e.raft == nil || e.refusesNewCluster()", "e.raft == nil", 100},
	{"15: a membership change follows entries in flight", "quorum/propose.go", " && e.nextMembershipChange() == nil", "", 500},
	{"15: a batch follows a membership change in flight", "quorum/propose.go", "e.table.applied >= p.changeIndex && e.nextMembershipChange() == nil",
		"(e.table.applied < p.changeIndex || e.nextMembershipChange() == nil)", 500},
	{"16: a removed leader stays", "quorum/raft.go", "StepDownOnRemoval:         true,", "", 100},

	// These cost time, not safety.
	{"a new member gets snapshots that it must reject", "quorum/peers.go", "if !confIncludes(", "if false && !confIncludes(", 100},
	{"one entry is in flight over long links", "quorum/propose.go", "maxBatchesInFlight = 64", "maxBatchesInFlight = 1", 100},
	{"the window ignores the loss of a near voter", "quorum/propose.go", "if p.measuredVoters != healthyVoters {", "if false {", 100},
	{"the window ignores a near voter's slow disk", "quorum/propose.go", "e.healthyVoters()", "e.liveVoters()", 100},
	{"a checkpoint uses up the unapplied bytes", "quorum/propose.go", "p.unappliedChunkBytes += len(b.chunk)", "", 100},
	{"a switchover waits for a slow disk", "quorum/transfer.go", "committed && e.hasSlowDisk()", "committed && false", 100},
	{"a reply waits for the leader's disk", "quorum/propose.go", "<= e.hardState.GetCommit()", "<= e.commitIndex", 100},
	{"failback ignores a slow disk", "quorum/diskhealth.go", "e.diskHealth.lastSlowWriteAt = e.now", "", 100},
	{"failback does not measure an idle disk", "quorum/diskhealth.go", " || e.awaitsFailback()", "", 100},
	{"a failed failback is not counted", "replica/mesh_raft.go", "m.damping.recordFailback(m.now)", "", 100},
	{"a leader resumes right after a stall", "quorum/disk.go", "e.now < e.disk.silentUntil || ", "", 100},
	{"a slow disk campaigns first", "quorum/election.go", "if e.hasSlowDisk() {", "if false {", 100},
	{"a slow disk is the first successor", "quorum/transfer.go", "return p.disk != replica.DiskSlow", "return true", 100},

	// The limits on the size of an entry.
	{"size: a request at a limit expires everything", "node/engine.go", "MaxSweep = expiryChunk", "MaxSweep = 0", 100},
	{"size: every request of a batch sweeps", "locks/acquire.go", "if t.epoch.sweptAt == now {", "if false {", 100},
	{"size: a stalled request expires everything", "node/deliver.go", "if !n.linearizable && n.engine.MayServe(", "if n.engine.MayServe(", 100},
	{"size: expiry does not wait for commits", "node/timer.go", "n.linearizable && size > 0", "false", 100},
	{"size: expiry stays paused after its epoch", "node/timer.go", "func(bool) { n.uncommittedExpiryBytes -= size }", "func(ok bool) { if ok { n.uncommittedExpiryBytes -= size } }", 100},
	{"size: a checkpoint chunk has any size", "node/raft.go", " || len(chunk.Bytes()) >= maxCheckpointChunkBytes", "", 100},
}
