package node

import (
	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// DiskHealth is also empty for a peer that is not a member of the Raft cluster.
type DiskHealth = replica.DiskHealth

const (
	DiskOK   = replica.DiskOK
	DiskSlow = replica.DiskSlow
)

// sampleDiskLocked tells the engine how long the journal's writes take, if replies wait for them.
func (n *Node) sampleDiskLocked(now locks.Time) {
	if n.waitForJournal {
		n.stepLocked(now, replica.DiskSampled{Took: n.cfg.Journal.SlowestCall()})
	}
}

// diskHealthOf returns what q says about m's disk. In priority mode q is nil, and m has it already.
func diskHealthOf(m *Member, q *Quorum) DiskHealth {
	switch {
	case q == nil:
		return m.Disk
	case m.Self && q.SlowDisk:
		return DiskSlow
	case m.Self: // also before it is a member
		return DiskOK
	}
	for _, member := range q.Members {
		if member.Name == m.Name && member.Alive {
			return member.Disk
		}
	}
	return ""
}

// isWritingLocked reports whether replies may be waiting for the journal.
func (n *Node) isWritingLocked() bool {
	return n.cfg.Journal != nil && n.cfg.JournalFirst && n.gate.journaled.Less(n.engine.Position())
}
