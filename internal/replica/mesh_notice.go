package replica

import (
	"slices"

	"holdfast/internal/base/membership"
)

// Notice is what a node tells its peers so that they can show it to operators. No election or
// replication depends on it; only switchovers and the disk limit do.
type Notice struct {
	membership.Report
	Auth []AuthDigest // one for each of its cluster secrets
	Room DiskRoom
}

// AuthDigest summarizes which clients a node admits. It is keyed with a cluster secret, so only
// digests with the same KeyID can be compared.
type AuthDigest struct{ KeyID, Sum uint64 }

// SetNotice sets what the following heartbeats carry. The caller must not modify n.Auth afterwards.
func (m *peerMesh) SetNotice(n Notice) { m.notice = n }

// hasWrongAddress reports whether this node or a live peer has found that r's listed address does not
// lead to r, which may be this node. Clients would then probably not reach r either.
func (m *peerMesh) hasWrongAddress(r Rank) bool {
	name := m.cfg.Names[r]
	found := slices.Contains(m.notice.WrongAddresses, name)
	m.forEachPeer(func(other Rank, p *peer) {
		found = found || (m.isAlive(other) && slices.Contains(p.heartbeat.Notice.WrongAddresses, name))
	})
	return found
}

// authDiffers reports whether two nodes are known to admit different clients. That is unknown if one
// has not said, or they share no cluster secret.
func authDiffers(ours, theirs []AuthDigest) bool {
	for _, a := range ours {
		for _, b := range theirs {
			if a.KeyID == b.KeyID {
				return a.Sum != b.Sum
			}
		}
	}
	return false
}
