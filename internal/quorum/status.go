package quorum

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"holdfast/internal/replica"
)

// Quorum describes the cluster as of the last step.
func (e *Engine) Quorum() *replica.Quorum {
	q := &replica.Quorum{
		Term: e.hardState.GetTerm(), Voters: e.members.voterCount(), Live: e.liveVoters(),
		LogBytes: e.checkpoint.logBytes, Replays: e.table.replays, SlowDisk: e.hasSlowDisk(),
	}
	for _, m := range e.members {
		q.Members = append(q.Members, replica.Member{Name: m.name, Voter: m.voter, Alive: e.isAlive(m.id), Disk: e.reportedDisk(m.id)})
	}
	slices.SortStableFunc(q.Members, func(a, b replica.Member) int { return strings.Compare(a.Name, b.Name) })
	return q
}

// Status describes the node and its peers as of the last step.
func (e *Engine) Status() replica.Status {
	s := e.mesh.Status()
	s.Position = e.Position()
	s.Frozen = e.epoch.frozen
	s.SwitchingOver = e.transfer.inProgress()
	s.SwitchoverTarget = replica.Nobody
	if s.SwitchingOver {
		s.SwitchoverTarget = e.transfer.target
	}
	if e.epoch.active {
		e.raft.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
			if i := slices.IndexFunc(s.Peers, func(p replica.PeerStatus) bool { return p.Rank == e.rankOf(id) }); i >= 0 {
				p := &s.Peers[i]
				p.Lag = e.batchAge(progress.Match + 1)
				p.Synced = p.Synced && p.Lag <= e.nodeCfg.FailureTimeout // a follower sees only how far it is behind the commits
			}
		})
	}
	return s
}

// batchAge returns how long ago the first batch from index on was proposed, or 0 if there is none.
func (e *Engine) batchAge(index uint64) time.Duration {
	for i := max(index, e.checkpoint.base.GetIndex()+1); i <= e.lastIndex(); i++ {
		entries, err := e.log.Entries(i, i+1, 0)
		must(err)
		if b, err := decodeBatch(entries[0].Data); holdsBatch(entries[0]) && err == nil {
			return e.now.Sub(b.proposedAt)
		}
	}
	return 0
}

// IneligibleReason returns why this node cannot serve, or "" if it only waits for an election. The
// text completes "this node does not serve while".
func (e *Engine) IneligibleReason() string {
	switch {
	case e.diskStalled():
		return "a write to its Raft log has stalled"
	case e.lastIndex() == 0:
		return e.foundingObstacle()
	case !e.majorityAlive():
		q := e.Quorum()
		return fmt.Sprintf("there is no quorum: %d of %d voters reachable, %d more needed", q.Live, q.Voters, q.Missing())
	}
	return ""
}

// Position returns the position of the last event in the table.
func (e *Engine) Position() replica.Position {
	if e.epoch.active {
		return e.epoch.position
	}
	return e.table.position
}

// These mean the same as the methods of replica.Machine.

func (e *Engine) Role() replica.Role                   { return e.mesh.Role() }
func (e *Engine) Highest() replica.Token               { return e.mesh.Highest() }
func (e *Engine) RedirectTarget() (replica.Rank, bool) { return e.mesh.RedirectTarget() }
func (e *Engine) Founding() replica.Founding           { return e.mesh.Founding() }
func (e *Engine) FailbackSuspended() bool              { return e.mesh.FailbackSuspended() }
func (e *Engine) SplitBrainWarning() string            { return e.mesh.SplitBrainWarning() }
func (e *Engine) SetNotice(n replica.Notice)           { e.mesh.SetNotice(n) }
