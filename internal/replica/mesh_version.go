package replica

import "fmt"

// ClusterVersion says which replicated fields the owner's state may contain. A node that supports
// less than the version in force is "outdated": it would drop fields silently, so it gets no link.
type ClusterVersion uint8

// Holdout is a node that keeps the cluster version from rising.
type Holdout struct {
	Name       string
	Linked     bool           // otherwise it is unknown what it supports
	MaxVersion ClusterVersion // the highest that it supports, if Linked
	WasOlder   bool           // it is not Linked, and did not support the version when it was last seen
}

// SetVersion reports the version that peers must support. It takes effect at the start of the next
// step, which closes the links to outdated peers before anything is sent to them.
func (m *peerMesh) SetVersion(v ClusterVersion) { m.version = v }

// holdout reports whether node r, which may be this one, is not known to support version v.
func (m *peerMesh) holdout(r Rank, v ClusterVersion) (Holdout, bool) {
	h := Holdout{Name: m.cfg.Names[r]}
	switch p := &m.peers[r]; {
	case r == m.self:
		h.Linked, h.MaxVersion = true, m.cfg.MaxVersion
	case p.link != 0 && m.isAlive(r):
		h.Linked, h.MaxVersion = true, p.hello.MaxVersion
	default:
		h.WasOlder = p.unsupported != 0 && p.unsupported <= v
	}
	return h, h.MaxVersion < v
}

// AppendHoldouts appends the listed nodes that are not known to support version v.
func (m *peerMesh) AppendHoldouts(dst []Holdout, v ClusterVersion) []Holdout {
	for r := range m.cfg.Names {
		if h, holds := m.holdout(Rank(r), v); holds {
			dst = append(dst, h)
		}
	}
	return dst
}

// closeOutdatedLinks refuses the linked peers that a rise of the version has made outdated, and
// reports whether there were any.
func (m *peerMesh) closeOutdatedLinks() (closed bool) {
	for r := range m.cfg.Names {
		if p := &m.peers[r]; p.link != 0 && p.hello.MaxVersion < m.version {
			m.refuseOutdated(p.link, &p.hello, p.heartbeat.Role)
			closed = true
		}
	}
	return closed
}

// refuseOutdated closes a link to an outdated peer, which has reported the given role.
//
// In priority mode a refusal is not enough: outdated nodes that outnumber the others would elect an
// active node of their own. So the peer is told to exit, unless it may have the only copy of
// running leases or this node cannot serve in its place: until this node has joined, its version may
// come from a stale journal. RefusedDuplicate is the one code at which every release exits, and logs
// the text.
func (m *peerMesh) refuseOutdated(id LinkID, h *Hello, role Role) {
	text := fmt.Sprintf("the cluster version of node %q is %d, but node %q supports only %d: upgrade it, and remove HOLDFAST_MAX_CLUSTER_VERSION if it is set",
		m.cfg.Names[m.self], m.version, h.Name, h.MaxVersion)
	serving := m.role == Active || m.engine.state().synced
	p, code := &m.peers[h.Rank], RefusedVersion
	p.unsupported = h.MaxVersion + 1
	switch {
	case m.raftMode: // no node can serve without a majority
		p.outdated = outdatedHarmless
	case role == Active:
		p.outdated = outdatedActive
	case serving || (role == Joining && m.lineage.covers(m.pos, h.Position)):
		p.outdated = outdatedHarmless
		if serving || !m.isIneligible() {
			code = RefusedDuplicate
		}
	default:
		p.outdated = outdatedStandby
	}
	m.send(id, Control, &Refuse{From: m.self, Code: code, Text: truncate(text, maxTextBytes)})
	m.recordRefusal(h.Rank, RefusedVersion, RefusedVersion.String()+": "+text)
	m.closeLink(id, RefusedVersion.String())
}

// outdatedState is what the refusal of an outdated peer means for this node's promotion.
type outdatedState uint8

const (
	notOutdated      outdatedState = iota
	outdatedHarmless               // it exits before this node serves, or lacks a majority; the refusal does not count
	outdatedStandby                // it counts like any other refusal
	outdatedActive                 // this node would be a second active node
)

// outdatedStateOf returns notOutdated unless r is currently refused for its version.
func (m *peerMesh) outdatedStateOf(r Rank) outdatedState {
	if p := &m.peers[r]; m.isRefused(r) && p.refusalCode == RefusedVersion {
		return p.outdated
	}
	return notOutdated
}

// outdatedActivePeer returns an outdated peer that serves, or Nobody.
func (m *peerMesh) outdatedActivePeer() Rank {
	for r := range Rank(len(m.cfg.Names)) {
		if m.outdatedStateOf(r) == outdatedActive {
			return r
		}
	}
	return Nobody
}
