package metrics

import (
	"cmp"
	"time"

	"holdfast/internal/node"
)

var (
	raftTermDesc       = newDesc("raft_term", "The Raft term; 0 in priority mode, like all Raft metrics.")
	raftVotersDesc     = newDesc("raft_voters", "Voting members of the Raft cluster.")
	raftReachableDesc  = newDesc("raft_voters_reachable", "Voters that this node reaches, itself included.")
	raftLogBytesDesc   = newDesc("raft_log_bytes", "Memory taken by the Raft log.")
	raftReplaysDesc    = newDesc("raft_replays_total", "Times that the lock table was rebuilt from the Raft log.")
	raftCommitTimeDesc = newDesc("raft_commit_seconds", "Time from the proposal of an entry to its commit, on the active node.")
	raftFsyncTimeDesc  = newDesc("raft_fsync_seconds", "Duration of writes to the Raft log, fsync included.")
	raftSlowDiskDesc   = newDesc("raft_slow_disk", "1 if a write to the Raft log was slow in the last 10 s or is overdue, else 0.")
)

func (e emitter) emitRaft(f *node.Metrics) {
	q := cmp.Or(f.Quorum, new(node.Quorum))
	e.gauge(raftTermDesc, float64(q.Term))
	e.gauge(raftVotersDesc, float64(q.Voters))
	e.gauge(raftReachableDesc, float64(q.Live))
	e.gauge(raftLogBytesDesc, float64(q.LogBytes))
	e.gauge(raftSlowDiskDesc, oneIf(q.SlowDisk))
	e.counter(raftReplaysDesc, q.Replays)
	e.histogram(raftCommitTimeDesc, &f.Commits, 5*time.Second)
	e.histogram(raftFsyncTimeDesc, &f.Syncs, 5*time.Second)
}
