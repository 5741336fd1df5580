package replica

import (
	"cmp"
	"math"
	"slices"
)

// Every node stores the whole state, so the smallest disk limits it. A standby whose disk something else
// has filled is passed over, because it would stop the cluster for as long as that lasts.

// DiskRoom is how much state a node's disk can take. The zero value means no known limit: the node stores
// nothing, or runs a release that does not say.
type DiskRoom struct {
	StateBytes int64 // the size of a snapshot up to which the node can still write another
	Crowded    bool  // other files have filled the disk
}

// overshootDivisor gives the fraction by which the state can pass a limit that the active node enforces.
const overshootDivisor = 8

// IsFilledByOthers reports whether something other than the state's growth has used up the room. If
// that was sudden, the state is now far beyond the limit. If it was gradual, the disk becomes crowded.
func (r DiskRoom) IsFilledByOthers(stateBytes int64) bool {
	return r.Crowded || stateBytes-r.StateBytes > r.StateBytes/overshootDivisor
}

// DiskLimit is a limit on the size of the state.
type DiskLimit struct {
	Bytes int64 // math.MaxInt64 if there is none
	Node  Rank  // whose disk it follows, or Nobody
}

// memberRoom is the last reported DiskRoom of one node.
type memberRoom struct {
	DiskRoom
	rank  Rank
	alive bool
}

// diskLimitOf returns the limit that applies while the given node is active. rooms is sorted by size.
//
// It passes over fewer than half of the live nodes, or one. A node that is down keeps its limit, so that
// it can return, unless that has been passed already.
func diskLimitOf(rooms []memberRoom, nodes int, active Rank, stateBytes int64) DiskLimit {
	mayPassOver := max((nodes-1)/2, 1)
	for _, r := range rooms {
		switch {
		case r.rank == active || !r.IsFilledByOthers(stateBytes) || (r.alive && mayPassOver == 0):
			return DiskLimit{r.StateBytes, r.rank}
		case r.alive:
			mayPassOver--
		}
	}
	return DiskLimit{math.MaxInt64, Nobody}
}

// appendRooms appends the rooms that are known, and sorts them by size. This node comes first among equals.
func (m *peerMesh) appendRooms(rooms []memberRoom) []memberRoom {
	rooms = append(rooms, memberRoom{m.notice.Room, m.self, true})
	for i := range m.cfg.Names {
		if r := Rank(i); r != m.self {
			rooms = append(rooms, memberRoom{m.peers[r].heartbeat.Notice.Room, r, m.isAlive(r)})
		}
	}
	rooms = slices.DeleteFunc(rooms, func(r memberRoom) bool { return r.StateBytes <= 0 })
	slices.SortStableFunc(rooms, func(a, b memberRoom) int { return cmp.Compare(a.StateBytes, b.StateBytes) })
	return rooms
}

// DiskLimit returns the limit for this node to enforce while it is active.
func (m *peerMesh) DiskLimit(stateBytes int64) DiskLimit {
	return diskLimitOf(m.appendRooms(make([]memberRoom, 0, MaxNodes)), len(m.cfg.Names), m.self, stateBytes)
}

// StandbyWithRoom returns a standby in sync that could let the state grow if it were active, or Nobody.
// Clients must be able to reach it.
func (m *peerMesh) StandbyWithRoom(stateBytes int64) Rank {
	rooms, found := m.appendRooms(nil), Nobody
	m.forEachPeer(func(r Rank, p *peer) {
		said := &p.heartbeat
		isReady := m.isAlive(r) && said.Synced && !said.Stopping && !said.Ineligible && !m.hasWrongAddress(r)
		spare := diskLimitOf(rooms, len(m.cfg.Names), r, stateBytes).Bytes - stateBytes
		if found == Nobody && isReady && spare > stateBytes/overshootDivisor {
			found = r
		}
	})
	return found
}

// SmallestRoom returns the size of the state that every live node can store, or math.MaxInt64.
func (m *peerMesh) SmallestRoom() int64 {
	smallest := cmp.Or(m.notice.Room.StateBytes, math.MaxInt64)
	m.forEachPeer(func(r Rank, p *peer) {
		if room := p.heartbeat.Notice.Room.StateBytes; room > 0 && m.isAlive(r) {
			smallest = min(smallest, room)
		}
	})
	return smallest
}

// HasFullDisk reports whether this node's disk has no room for more state.
func (m *peerMesh) HasFullDisk() bool {
	return m.notice.FullDisk != "" && m.notice.FullDisk == m.cfg.Names[m.self]
}
