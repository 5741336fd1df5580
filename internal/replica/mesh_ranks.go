package replica

import (
	"fmt"
	"slices"
)

// In priority mode, ranks keep the tokens of two active nodes apart, so a node must have the same rank
// in every list.
//
// In Raft mode the log keeps tokens unique, and ranks are local: a rolling restart can delete an entry
// anywhere in the list. A rank that a peer sends is translated through its name. Two nodes must only
// agree which of them comes first, because that decides a failback, a tied election and which of two
// links they keep. During that restart, two nodes can have the same rank.

// orderConflict returns why the sender of a Hello and this node cannot work with their two lists, or "".
// Each list must contain the sender.
func (m *peerMesh) orderConflict(h *Hello) string {
	if m.raftMode {
		return m.precedenceConflict(h)
	}
	for i, name := range h.Names {
		if j := slices.Index(m.cfg.Names, name); j >= 0 && j != i {
			return fmt.Sprintf("node %q has rank %d in the peers list of node %q and %d in that of node %q: make the lists alike",
				name, i, h.Name, j, m.cfg.Names[m.self])
		}
	}
	return ""
}

func (m *peerMesh) precedenceConflict(h *Hello) string {
	name := m.cfg.Names[m.self]
	selfThere := Rank(slices.Index(h.Names, name))
	if selfThere == Nobody { // the peer refuses this node as unlisted
		return ""
	}
	peerIsFirstThere := h.Rank < selfThere
	peerIsFirstHere := Rank(slices.Index(m.cfg.Names, h.Name)) < m.self
	if peerIsFirstThere == peerIsFirstHere {
		return ""
	}
	return fmt.Sprintf("the peers lists of node %q and node %q differ in which of the two comes first: make the lists alike", h.Name, name)
}

// translateRanks rewrites a heartbeat from ranks in its sender's list to local ones. It drops the nodes
// that this node does not list.
func (m *peerMesh) translateRanks(h *Heartbeat, senderNames []string) {
	active, alivePeers := Nobody, rankSet(0)
	for i, name := range senderNames {
		local := Rank(slices.Index(m.cfg.Names, name))
		if Rank(i) == h.Active {
			active = local
		}
		if local != Nobody && h.AlivePeers.has(Rank(i)) {
			alivePeers.add(local)
		}
	}
	h.Active, h.AlivePeers = active, alivePeers
}

// FirstListedBy returns the first name in the list of a peer, which must be alive.
func (m *Mesh) FirstListedBy(r Rank) string { return m.peers[r].hello.Names[0] }
