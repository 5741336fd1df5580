package node

import "holdfast/internal/replica"

// DiskHealth is empty in priority mode, and for a peer that is not a member.
type DiskHealth = replica.DiskHealth

const (
	DiskOK   = replica.DiskOK
	DiskSlow = replica.DiskSlow
)

func diskHealthOf(m *Member, q *Quorum) DiskHealth {
	switch {
	case q == nil:
		return ""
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
