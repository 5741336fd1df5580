package node

import (
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// fullDiskSwitchoverInterval spaces out the attempts to leave a full disk, because each freezes the node.
const fullDiskSwitchoverInterval = 10 * time.Second

// diskRoomState is what limits the table to the size that the cluster's disks can store.
type diskRoomState struct {
	own              replica.DiskRoom
	limit            replica.DiskLimit // as last set in the table
	nextSwitchoverAt locks.Time

	stateBytes atomic.Int64 // see Node.StateBytes; needs no mutex
}

// SetDiskRoom reports how much state this node's disk can take now.
func (n *Node) SetDiskRoom(room replica.DiskRoom) {
	n.mu.Lock()
	defer n.mu.Unlock()
	room.Crowded = room.IsFilledByOthers(n.table.StoredBytes()) // this may be the node's last report
	n.diskRoom.own = room
	n.publishNoticeLocked()
	n.updateDiskLimitLocked()
}

// StateBytes returns at least the size of a snapshot, as of the journal's last entry. It takes no lock.
func (n *Node) StateBytes() int64 { return n.diskRoom.stateBytes.Load() }

func (n *Node) publishStateBytesLocked() { n.diskRoom.stateBytes.Store(n.table.StoredBytes()) }

// updateDiskLimitLocked runs on a standby too, so that the limit is in force when it takes over.
func (n *Node) updateDiskLimitLocked() {
	n.diskRoom.limit = n.engine.DiskLimit(n.table.StoredBytes())
	n.table.SetDiskLimit(n.diskRoom.limit.Bytes)
}

// fullDiskLocked returns membership.Report.FullDisk.
func (n *Node) fullDiskLocked() string {
	d := &n.diskRoom
	switch isActive := n.isActiveLocked(); {
	case isActive && !n.table.IsAtDiskLimit():
		return ""
	case isActive && d.limit.Node != n.selfRank:
		return n.nodeNameLocked(d.limit.Node)
	case isActive || (d.own.StateBytes > 0 && n.table.StoredBytes() >= d.own.StateBytes):
		return n.cfg.Name
	}
	return ""
}

// leaveFullDiskLocked switches over if this node refuses new keys, and a standby would not.
func (n *Node) leaveFullDiskLocked(now locks.Time) {
	d := &n.diskRoom
	if d.limit.Node != n.selfRank || !n.table.IsAtDiskLimit() || now < d.nextSwitchoverAt || n.stopping || !n.engine.MayServe(engineTime(now)) {
		return
	}
	if to := n.engine.StandbyWithRoom(n.table.StoredBytes()); to != replica.Nobody {
		d.nextSwitchoverAt = now.Add(fullDiskSwitchoverInterval)
		n.stepLocked(now, replica.SwitchoverRequested{To: to, Why: replica.WhyDiskFull})
	}
}
