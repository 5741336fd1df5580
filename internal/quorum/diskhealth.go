package quorum

import "holdfast/internal/replica"

// A node with a slow disk keeps voting, but leaves the leadership to others if it can. Requests wait for
// the leader's own disk only after an election, during a membership change, or when it is 8 MiB behind.

// checkDiskHealth notes an overdue write, and warns if the disk counted as healthy until now.
func (e *Engine) checkDiskHealth() {
	if !e.disk.writing {
		return
	}
	if warning := e.diskMeter.Observe(e.now, e.now.Sub(e.disk.writeStartedAt)); warning != "" {
		e.mesh.Note(replica.FactSlowDisk, replica.Nobody, warning)
	}
}

func (e *Engine) hasSlowDisk() bool { return e.diskMeter.IsSlow(e.now) }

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

// probeDisk writes the hard state again if a decision depends on a disk that has had nothing to write.
func (e *Engine) probeDisk() {
	if !e.disk.writing && e.diskMeter.IsIdle(e.now) && (e.hasSlowDisk() || e.awaitsFailback()) {
		e.disk.dirty = true
	}
}
