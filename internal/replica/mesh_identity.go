package replica

// Founding identifies a cluster in priority mode. The first node that becomes active creates it,
// and heartbeats spread it, so it lasts for as long as one node runs or has stored it. Nodes that
// became active while partitioned each create one, and all keep the earliest once they meet.
type Founding struct {
	Wall int64       // the founder's wall clock, in Unix milliseconds
	By   Incarnation // the founder, which is a random number; 0 = none is known
}

// adoptFounding keeps f if it is the earliest one that this node has seen.
func (m *peerMesh) adoptFounding(f Founding) {
	old := m.founding
	isEarlier := f.Wall < old.Wall || (f.Wall == old.Wall && f.By < old.By)
	if f.By != 0 && (old.By == 0 || isEarlier) {
		m.founding = f
	}
}

// foundCluster creates the cluster's identity, unless it has one.
func (m *peerMesh) foundCluster() {
	if !m.raftMode && m.founding.By == 0 {
		m.founding = Founding{Wall: m.wallMillis(), By: m.cfg.Incarnation}
	}
}

// Founding returns what identifies this cluster, or zero if this node has yet to learn it. In Raft
// mode, By is the ID of the Raft cluster.
func (m *peerMesh) Founding() Founding {
	if m.raftMode {
		return Founding{By: Incarnation(m.clusterID)}
	}
	return m.founding
}
