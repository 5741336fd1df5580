package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// validateHello returns the code and text with which a Hello must be refused, or 0 if it is
// acceptable.
func (m *peerMesh) validateHello(h *Hello) (Refusal, string) {
	c := &m.cfg
	if h.Incarnation == c.Incarnation {
		return RefusedSelf, fmt.Sprintf("an address of the peers list leads back to node %q itself", c.Names[m.self])
	}
	if h.Major != c.Major || max(h.Minor, c.Minor)-min(h.Minor, c.Minor) > 1 {
		return RefusedVersion, fmt.Sprintf("node %q speaks peer version %d.%d and node %q %d.%d: at most one minor version may separate them",
			h.Name, h.Major, h.Minor, c.Names[m.self], c.Major, c.Minor)
	}
	if h.Raft != m.raftMode {
		return RefusedMode, fmt.Sprintf("nodes %q and %q run in different cluster modes: set HOLDFAST_CLUSTER_MODE alike on all nodes", h.Name, c.Names[m.self])
	}
	if h.Cluster != 0 && m.clusterID != 0 && h.Cluster != m.clusterID {
		return RefusedCluster, fmt.Sprintf("nodes %q and %q belong to different Raft clusters: check the peer lists, "+
			"or move raft/ out of the data directory of the node that should join the other", h.Name, c.Names[m.self])
	}
	if h.Rank < 0 || int(h.Rank) >= len(h.Names) || h.Names[h.Rank] != h.Name {
		return RefusedUnlisted, fmt.Sprintf("node %q is not in its own peers list at its rank %d", h.Name, h.Rank)
	}
	if !slices.Contains(c.Names, h.Name) {
		return RefusedUnlisted, fmt.Sprintf("node %q is not in the peers list of node %q: add it there at the end", h.Name, c.Names[m.self])
	}
	if text := m.orderConflict(h); text != "" {
		return RefusedRank, text
	}
	skew := time.Duration(m.wallMillis()-h.Wall) * time.Millisecond // may overflow, but is used only in the message
	if d := m.wallMillis() - h.Wall; d > maxClockSkew.Milliseconds() || d < -maxClockSkew.Milliseconds() {
		return RefusedClock, fmt.Sprintf("the clocks of node %q and node %q are %v apart: the limit is one hour; synchronize them",
			c.Names[m.self], h.Name, skew.Abs().Round(time.Second))
	}
	return 0, ""
}

// refuseLink closes a link with a reason that both sides log.
func (m *peerMesh) refuseLink(l *link, code Refusal, text string) {
	m.send(l.id, Control, &Refuse{From: m.self, Code: code, Text: truncate(text, maxTextBytes)})
	m.recordRefusal(l.peer, code, code.String()+": "+text)
	m.closeLink(l.id, code.String())
}

func truncate(s string, n int) string {
	if len(s) > n {
		return s[:n]
	}
	return s
}

// handleRefuse closes a link that the peer has refused. A new process whose name is already in use
// exits. The Hello that came before names the peer; msg.From is a rank in the sender's list.
func (m *peerMesh) handleRefuse(l *link, msg *Refuse) {
	r := l.peer
	if l.outdatedHello != nil {
		r = l.outdatedHello.Rank
	}
	m.recordRefusal(r, msg.Code, "by the peer: "+msg.Code.String()+": "+msg.Text)
	worked := r != Nobody && m.peers[r].link == l.id && m.peers[r].everHeard && m.peers[r].lastHeardAt >= m.peers[r].linkSince
	m.closeLink(l.id, "refused by the peer")
	if msg.Code == RefusedDuplicate && !worked { // if the link has worked, the peer had already accepted this process
		m.exit(true, msg.Text)
	}
}

// handleDuplicateName handles a link to another process with this node's name. The one that started
// later exits.
func (m *peerMesh) handleDuplicateName(l *link, h *Hello) {
	text := m.duplicateNameMessage(h)
	older := m.now.Sub(m.startedAt) > h.Uptime || (m.now.Sub(m.startedAt) == h.Uptime && m.cfg.Incarnation < h.Incarnation)
	if older {
		m.refuseLink(l, RefusedDuplicate, text)
		return
	}
	m.closeLink(l.id, RefusedDuplicate.String())
	m.exit(true, text)
}

// recordRefusal records a refused link. It is reported only once while redials keep failing for the
// same reason.
func (m *peerMesh) recordRefusal(r Rank, code Refusal, text string) {
	if r == Nobody {
		m.recordUnlistedRefusal(code, text)
		return
	}
	p := &m.peers[r]
	if !m.isRefused(r) || p.refusalCode != code {
		p.refusalText = text
		m.emitNote(FactRefused, r, text)
	}
	p.refusalCode, p.refusedAt = code, m.now
}

// unlistedRefusal records the refusal of a node that is not one of the listed peers.
type unlistedRefusal struct {
	text                   string // empty if the slot is unused
	code                   Refusal
	lastSeenAt, reportedAt Time
}

// unlistedReportInterval is the minimum time between reports of the same unlistedRefusal.
const unlistedReportInterval = time.Minute

// recordUnlistedRefusal reports the refusal of an unlisted node, rate-limited separately for each
// text.
func (m *peerMesh) recordUnlistedRefusal(code Refusal, text string) {
	i := slices.IndexFunc(m.unlistedRefusals[:], func(s unlistedRefusal) bool { return s.text == text })
	if i < 0 {
		i = m.oldestUnlistedRefusal()
	}
	s := &m.unlistedRefusals[i]
	if s.text != text || m.now.Sub(s.reportedAt) >= unlistedReportInterval {
		s.text, s.reportedAt = text, m.now
		m.emitNote(FactRefused, Nobody, text)
	}
	s.code, s.lastSeenAt = code, m.now
}

func (m *peerMesh) oldestUnlistedRefusal() (oldest int) {
	for i := range m.unlistedRefusals {
		if m.unlistedRefusals[i].lastSeenAt < m.unlistedRefusals[oldest].lastSeenAt {
			oldest = i
		}
	}
	return oldest
}

// isRefused reports whether either side has recently refused a link to r. Every redial renews a
// lasting refusal, so old ones are ignored.
func (m *peerMesh) isRefused(r Rank) bool {
	p := &m.peers[r]
	return p.refusalCode != 0 && m.now.Sub(p.refusedAt) < m.linkSetupTimeout()
}

// isIneligible reports whether refusals forbid this node's promotion. This keeps misconfigured nodes
// from forming their own cluster.
func (m *peerMesh) isIneligible() bool {
	return m.isOutvoted() || m.unlistedBy() != Nobody || m.outdatedActivePeer() != Nobody
}

// unlistedBy returns a peer whose list lacks this node, or Nobody. One is enough, because
// new nodes accept each other and may outnumber the cluster. Until this node has joined, the refusal
// does not expire: a peer that has become unreachable may still serve.
func (m *peerMesh) unlistedBy() Rank {
	by := Nobody
	m.forEachPeer(func(r Rank, p *peer) {
		if by == Nobody && p.omitsSelf && (!m.hasJoined || m.isRefused(r)) {
			by = r
		}
	})
	return by
}

// isOutvoted reports whether at least as many nodes refuse this one as accept it, counting itself
// as accepting. Incoming dials rejected for a wrong secret do not count, since anyone could send
// them to block a promotion.
func (m *peerMesh) isOutvoted() bool {
	refusing, accepting := 0, 1
	m.forEachPeer(func(r Rank, _ *peer) {
		switch {
		case m.isAlive(r):
			accepting++
		case m.isRefused(r) && m.outdatedStateOf(r) != outdatedHarmless:
			refusing++
		}
	})
	return refusing >= accepting
}

// IneligibleReason explains why this node cannot be promoted and how to fix that. It is empty if
// the node is eligible.
func (m *peerMesh) IneligibleReason() string {
	if r := m.outdatedActivePeer(); r != Nobody {
		return fmt.Sprintf("%s is active and does not support cluster version %d, which this node needs; do not stop that node before you read docs/running/upgrade.md#nodes-that-do-not-support-the-version", m.cfg.Names[r], m.version)
	}
	if m.isOutvoted() {
		return "at least as many nodes refuse it as accept it, itself included; give all nodes the same settings, or stop the one that has others. Refused: " +
			strings.Join(m.currentRefusals(func(Refusal) bool { return true }), "; ")
	}
	if r := m.unlistedBy(); r != Nobody {
		return fmt.Sprintf("it is missing from HOLDFAST_PEERS of %s; add it there and restart that node, or restart this one if that node is gone for good", m.cfg.Names[r])
	}
	return ""
}

// currentRefusals describes each peer that is down because its links are refused for an included reason.
func (m *peerMesh) currentRefusals(include func(Refusal) bool) (all []string) {
	m.forEachPeer(func(r Rank, p *peer) {
		if !m.isAlive(r) && m.isRefused(r) && m.outdatedStateOf(r) != outdatedHarmless && include(p.refusalCode) {
			all = append(all, fmt.Sprintf("%s (%s)", m.cfg.Names[r], p.refusalText))
		}
	})
	return all
}

// currentUnlistedRefusals describes each unlisted node that is being refused and may serve apart.
func (m *peerMesh) currentUnlistedRefusals() (all []string) {
	for _, s := range m.unlistedRefusals {
		if s.text != "" && m.mayServeApart(s.code) && m.now.Sub(s.lastSeenAt) < m.linkSetupTimeout() {
			all = append(all, s.text)
		}
	}
	return all
}

// mayServeApart reports whether a node that is refused for this reason can serve beside this one.
// In Raft mode it lacks a quorum, unless it runs in priority mode or belongs to another cluster.
func (m *peerMesh) mayServeApart(code Refusal) bool {
	return !m.raftMode || code == RefusedMode || code == RefusedCluster
}

// updateSplitBrainWarning warns while this node is active and refuses, or is refused by, other
// nodes, which may have formed their own cluster. A process with a duplicate name cannot, because
// it exits.
func (m *peerMesh) updateSplitBrainWarning() {
	var all []string
	if m.role == Active {
		all = append(m.currentRefusals(m.mayServeApart), m.currentUnlistedRefusals()...)
	}
	was := m.splitBrainWarning
	m.splitBrainWarning = ""
	if len(all) > 0 {
		m.splitBrainWarning = "nodes that refuse it, or that it refuses, may serve as well, so that two clients can hold one lock; " +
			"give all nodes the same settings, and restart those that had others. Refused: " + strings.Join(all, "; ")
	}
	if m.splitBrainWarning != "" && was == "" {
		m.emitNote(FactPossibleSplitBrain, Nobody, m.splitBrainWarning)
	}
}

// SplitBrainWarning explains why other nodes may be serving alongside this active node, and how to
// fix that. It is empty if there is no sign of it.
func (m *peerMesh) SplitBrainWarning() string { return m.splitBrainWarning }
