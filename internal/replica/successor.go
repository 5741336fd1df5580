package replica

// Drawback is a reason against a node as the target of a switchover. A higher one weighs more.
type Drawback uint8

const (
	NoDrawback   Drawback = iota
	SlowDisk              // it would serve slowly
	WrongAddress          // clients may not reach it at all
)

// DrawbackOf returns the weightiest reason against peer r, whose disk has the given health.
func (m *peerMesh) DrawbackOf(r Rank, disk DiskHealth) Drawback {
	switch {
	case m.hasWrongAddress(r):
		return WrongAddress
	case disk == DiskSlow:
		return SlowDisk
	}
	return NoDrawback
}

func (m *Machine) drawback(r Rank) Drawback { return m.DrawbackOf(r, m.peers[r].heartbeat.Disk) }

// bestCandidate returns the standby that the switchover tries next, or Nobody. That is the one with
// the least drawback, and among those the one with the highest priority.
func (m *Machine) bestCandidate() Rank {
	h, best := &m.switchover, Nobody
	m.forEachPeer(func(r Rank, _ *peer) {
		allowed := !h.tried.has(r) && r <= h.maxRank && (h.requestedTarget == Nobody || h.requestedTarget == r)
		if allowed && m.isSwitchoverCandidate(r) && (best == Nobody || m.drawback(r) < m.drawback(best)) {
			best = r
		}
	})
	mayStay := h.reason == WhySlowDisk || h.reason == WhyFailback
	if best != Nobody && mayStay && m.drawback(best) != NoDrawback {
		return Nobody
	}
	return best
}
