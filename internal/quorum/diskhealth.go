package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"holdfast/internal/replica"
)

// A node with a slow disk keeps voting, but leaves the leadership to others if it can. Requests wait for
// the leader's own disk only after an election, during a membership change, or when it is 8 MiB behind.

// checkDiskHealth notes an overdue write, and warns if the disk counted as healthy until now.
func (e *Engine) checkDiskHealth() {
	if warning := e.diskMeter.Observe(e.now, e.writeAge()); warning != "" {
		e.mesh.Note(replica.FactSlowDisk, replica.Nobody, warning)
	}
}

func (e *Engine) hasSlowDisk() bool { return e.diskMeter.IsSlow(e.now) }

// isDiskProvenSound reports whether this node's disk is no reason against a failback.
func (e *Engine) isDiskProvenSound() bool {
	return !e.mesh.HasFullDisk() && e.diskMeter.IsProvenSound(e.now)
}

// DiskLimit means the same as the method of replica.Machine.
func (e *Engine) DiskLimit(stateBytes int64) replica.DiskLimit { return e.mesh.DiskLimit(stateBytes) }

// StandbyWithRoom means the same as the method of replica.Machine.
func (e *Engine) StandbyWithRoom(stateBytes int64) replica.Rank {
	return e.mesh.StandbyWithRoom(stateBytes)
}

func diskHealthOf(slow bool) replica.DiskHealth {
	if slow {
		return replica.DiskSlow
	}
	return replica.DiskOK
}

// reportedDisk returns the health of a member's disk, as far as this node knows it.
func (e *Engine) reportedDisk(member uint64) replica.DiskHealth {
	switch r := e.rankOf(member); {
	case !e.isAlive(member):
		return ""
	case r == e.nodeCfg.Rank:
		return diskHealthOf(e.hasSlowDisk())
	default:
		return e.peers.byRank[r].disk
	}
}

// healthyVoters counts the live voters that report no slow disk.
func (e *Engine) healthyVoters() int {
	return e.members.count(func(m member) bool { return m.voter && e.isAlive(m.id) && e.reportedDisk(m.id) != replica.DiskSlow })
}

// writeTime returns how long a live member's last write took, or the one in flight if that is longer.
// It is 0 for a release that does not report it.
func (e *Engine) writeTime(member uint64) time.Duration {
	if member == e.id.Member {
		return max(e.disk.lastWriteTook, e.writeAge())
	}
	return e.peers.byRank[e.rankOf(member)].writeTime
}

// majorityWriteTime returns the time in which a majority of the voters writes, without the given member
// or raft.None. ok is false if too few of them are alive.
func (e *Engine) majorityWriteTime(without uint64) (took time.Duration, ok bool) {
	times := make([]time.Duration, 0, replica.MaxNodes)
	for _, m := range e.members {
		if m.voter && m.id != without && e.isAlive(m.id) {
			times = append(times, e.writeTime(m.id))
		}
	}
	slowestNeeded := e.members.voterCount() / 2
	if slowestNeeded >= len(times) {
		return 0, false
	}
	slices.Sort(times)
	return times[slowestNeeded], true
}

// commitWriteTime returns the time that the disks need for one commit or vote, as far as is known.
func (e *Engine) commitWriteTime() time.Duration {
	took, _ := e.majorityWriteTime(raft.None)
	return took
}

// maxFsyncsPerWrite is by how much a write can be slower than another on an equal disk, as when it
// starts a new segment of the log.
const maxFsyncsPerWrite = 5

// othersWriteFaster reports whether a majority without this node has clearly better disks, judging by
// its overdue write. Otherwise the cluster needs this node, however long that write takes.
func (e *Engine) othersWriteFaster() bool {
	others, ok := e.majorityWriteTime(e.id.Member)
	return ok && (others < e.nodeCfg.FailureTimeout/2 || maxFsyncsPerWrite*others < e.writeAge())
}

// probeDisk writes the hard state again if a decision depends on a disk that has had nothing to write.
func (e *Engine) probeDisk() {
	if !e.disk.writing && e.diskMeter.IsIdle(e.now) && (e.hasSlowDisk() || e.awaitsFailback()) {
		e.disk.dirty = true
	}
}
