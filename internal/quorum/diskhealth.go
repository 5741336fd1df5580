package quorum

import (
	"fmt"
	"time"

	"holdfast/internal/replica"
)

const (
	// slowDiskMemory is how long a disk counts as slow after a slow write.
	slowDiskMemory = 10 * time.Second

	// diskProbeInterval is the pause after which an idle node writes just to measure its disk.
	diskProbeInterval = time.Second
)

// diskHealth judges this node's disk by the duration of its writes. A node with a slow disk keeps
// voting, but leaves the leadership to others if it can. Requests wait for the leader's own disk only
// after an election, during a membership change, or when it is 8 MiB behind.
type diskHealth struct {
	lastWriteAt     replica.Time // when the last write completed
	lastSlowWriteAt replica.Time // the last moment at which a write was overdue; 0 if none ever was
}

// checkDiskHealth notes an overdue write, and warns if the disk counted as healthy until now.
func (e *Engine) checkDiskHealth() {
	limit := e.nodeCfg.FailureTimeout / 10
	if !e.disk.writing || e.now.Sub(e.disk.writeStartedAt) < limit {
		return
	}
	if !e.hasSlowDisk() {
		e.mesh.Note(replica.FactSlowDisk, replica.Nobody, fmt.Sprintf("a write took more than %v", limit))
	}
	e.diskHealth.lastSlowWriteAt = e.now
}

func (e *Engine) hasSlowDisk() bool {
	at := e.diskHealth.lastSlowWriteAt
	return at != 0 && e.now.Sub(at) < slowDiskMemory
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

// hasRecentWrite reports whether the disk was measured lately.
func (e *Engine) hasRecentWrite() bool {
	return e.now.Sub(e.diskHealth.lastWriteAt) < 2*diskProbeInterval
}

// probeDisk writes the hard state again if a decision depends on a disk that has had nothing to write.
func (e *Engine) probeDisk() {
	if !e.disk.writing && e.now.Sub(e.diskHealth.lastWriteAt) >= diskProbeInterval && (e.hasSlowDisk() || e.awaitsFailback()) {
		e.disk.dirty = true
	}
}
