package replica

// Founding identifies a cluster in priority mode, where nothing has to be stored on disk. The first
// node that becomes active creates it, and heartbeats spread it, so it lasts for as long as one node
// that knows it is running. Nodes that became active while partitioned each create one, and all keep
// the earliest once they meet.
type Founding struct {
	Wall int64       // the founder's wall clock, in Unix milliseconds
	By   Incarnation // the founder, which is a random number; 0 = none is known
}

// adoptFounding keeps f if it is the earliest one that this node has seen.
func (m *peerMesh) adoptFounding(f Founding) {
	old := m.founding
	if f.By != 0 && (old.By == 0 || f.Wall < old.Wall || f.Wall == old.Wall && f.By < old.By) {
		m.founding = f
	}
}

// foundCluster creates the cluster's identity, unless it has one.
func (m *peerMesh) foundCluster() {
	if !m.raftMode && m.founding.By == 0 {
		m.founding = Founding{Wall: m.wallMillis(), By: m.cfg.Incarnation}
	}
}

// ClusterID returns a random number that the nodes of this cluster share, or 0 if this node has yet
// to learn it.
func (m *peerMesh) ClusterID() uint64 {
	if m.raftMode {
		return m.clusterID
	}
	return uint64(m.founding.By)
}
