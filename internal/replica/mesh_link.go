package replica

import (
	"fmt"
	"slices"
	"time"
)

// link is an authenticated connection. It is assigned to a peer once its Hello is accepted.
type link struct {
	id       LinkID
	dialled  bool
	openedAt Time
	peer     Rank // Nobody until the Hello arrives

	outdatedHello *Hello // the link is refused at its first heartbeat, which reports the peer's role
}

// peer is what this node knows about another listed node.
type peer struct {
	hello           Hello // from its current process; Incarnation is 0 if none has been received
	link            LinkID
	dialled         bool // the link was dialled by this node
	linkSince       Time // when the link was attached, or this node resumed from a pause
	closedDuplicate bool // a second link was already closed in favor of this one

	retiredLink  LinkID // the link that RetiredLinks named last; 0 = none
	replacedLink LinkID // the link that Mesh.MarkReplaced named last; 0 = none

	lastHeardAt  Time // when it last echoed a new nonce
	everHeard    bool
	dead         bool // its port refused a connection, which overrides lastHeardAt
	deadAt       Time // when dead was last set
	refusedDials int  // since the stop request; see refusalsOfStoppedPeer
	failedDials  int  // see mayBeLinking
	relinkUntil  Time // its link has closed, and it counts as alive until then without an echo
	wasAlive     bool // the liveness last reported in a Note
	heartbeat    Heartbeat
	heartbeatAt  Time
	roleSince    Time // when it first reported its current role

	sentNonce     uint64 // nonce of the last heartbeat sent to it
	echoedNonce   uint64 // the highest local nonce that it has echoed
	receivedNonce uint64 // the highest nonce received on this link
	probeNonce    uint64 // nonce of the last heartbeat that asked for a response
	responseDue   bool   // it has asked for a heartbeat
	askDue        bool   // the next heartbeat asks for a response

	refusedAt   Time // when either side last refused a link
	refusalCode Refusal
	refusalText string        // the refusal as it was logged
	omitsSelf   bool          // its list lacks this node, and it has not accepted this node since
	outdated    outdatedState // with RefusedVersion

	unsupported ClusterVersion // the lowest version above that of its last hello; 0 = it has sent none

	roundTrip roundTripMeter
	skew      skewWindow
	conflict  nameConflict
}

// nameConflict is a new process that claims the name of a connected peer. It is refused if the
// existing process answers a probe before the deadline, and replaces that process otherwise. It
// also replaces a former Raft member.
type nameConflict struct {
	link       LinkID
	hello      Hello
	deadline   Time
	probeNonce uint64
}

func (m *peerMesh) findLink(id LinkID) *link {
	for i := range m.links {
		if m.links[i].id == id {
			return &m.links[i]
		}
	}
	return nil
}

func (m *peerMesh) hasLinkWithoutHello() bool {
	return slices.ContainsFunc(m.links, func(l link) bool { return l.peer == Nobody })
}

func (m *peerMesh) handleLinkUp(in LinkUp) {
	m.links = append(m.links, link{id: in.Link, dialled: in.Dialled, openedAt: m.now, peer: Nobody})
	c := &m.cfg
	m.send(in.Link, Control, &Hello{
		Name: c.Names[m.self], Rank: m.self, Incarnation: c.Incarnation, Major: c.Major, Minor: c.Minor, Names: c.Names,
		Wall: m.wallMillis(), Uptime: m.now.Sub(m.startedAt), Software: c.Software, Native: c.Native, HTTP: c.HTTP,
		Limits: c.Limits, Position: m.pos, Lineage: m.lineage, Raft: m.raftMode, Cluster: m.clusterID, MaxVersion: c.MaxVersion,
	})
}

func (m *peerMesh) wallMillis() int64 { return m.cfg.WallAtZero + int64(m.now)/int64(time.Millisecond) }

func (m *peerMesh) send(id LinkID, lane Lane, msg Message) {
	m.actions.emit(Send{Link: id, Lane: lane, Msg: msg})
}

// sendControl sends a control message to a peer. Without a link it does nothing.
func (m *peerMesh) sendControl(r Rank, msg Message) {
	if id := m.peers[r].link; id != 0 {
		m.send(id, Control, msg)
	}
}

func (m *peerMesh) closeLink(id LinkID, why string) {
	m.actions.emit(CloseLink{Link: id, Why: why})
	m.removeLink(id)
}

// removeLink forgets a closed link and requests a redial, which shows whether the peer has died.
func (m *peerMesh) removeLink(id LinkID) {
	for i := range m.links {
		if m.links[i].id != id {
			continue
		}
		r := m.links[i].peer
		m.links = append(m.links[:i], m.links[i+1:]...)
		if r == Nobody {
			return
		}
		p := &m.peers[r]
		if p.conflict.link == id {
			p.conflict = nameConflict{}
		}
		if p.link == id {
			worked := p.everHeard && p.lastHeardAt >= p.linkSince
			if worked && m.isAlive(r) {
				p.relinkUntil = p.lastHeardAt.Add(m.relinkTimeoutOf(p))
			}
			p.link = 0
			p.receivedNonce = 0
			p.responseDue = false
			m.engine.resetPeer(r)
			if worked { // a link that never worked, such as a refused one, waits for the backoff
				m.actions.emit(Redial{Peer: r})
			}
		}
		return
	}
}

// handleDialFailed records a rejected handshake, and marks a peer dead if it has no link and
// refuses connections. A killed process is thus replaced within milliseconds.
func (m *peerMesh) handleDialFailed(in DialFailed) {
	if in.Peer < 0 || int(in.Peer) >= len(m.cfg.Names) || in.Peer == m.self {
		return
	}
	if in.Rejected != "" {
		m.recordRefusal(in.Peer, RefusedHandshake, "by the peer: "+RefusedHandshake.String()+": "+in.Rejected)
	}
	p := &m.peers[in.Peer]
	p.failedDials++
	if in.Refused && p.link == 0 {
		p.dead, p.deadAt = true, m.now
	}
}

// failedDialsOfAbsentPeer is how many failed dials show that a peer cannot be reached. The first may
// have begun before the peer started, or have lost a packet.
const failedDialsOfAbsentPeer = 2

// mayBeLinking reports whether a peer that is not alive may only be far away, with its link still
// being set up. The caller limits how long it waits for that.
func (m *peerMesh) mayBeLinking(r Rank) bool {
	p := &m.peers[r]
	return !m.isRefused(r) && (p.link != 0 || p.failedDials < failedDialsOfAbsentPeer)
}

// handleReceived decodes a message and handles it if it is a Hello, Refuse or Heartbeat. The
// results are those of handleLinkInput.
func (m *peerMesh) handleReceived(in Received) (from Rank, msg Message, changed bool) {
	l := m.findLink(in.Link)
	if l == nil {
		return Nobody, nil, false
	}
	msg, err := DecodeMessage(in.Data)
	if err != nil {
		m.refuseLink(l, RefusedGarbage, err.Error())
		return Nobody, nil, true
	}
	switch msg := msg.(type) {
	case nil:
		return Nobody, nil, false
	case *Refuse:
		m.handleRefuse(l, msg)
		return Nobody, nil, true
	case *Hello:
		if l.peer == Nobody {
			m.handleHello(l, msg)
		}
		return Nobody, nil, true
	case *Heartbeat:
		if l.outdatedHello != nil {
			m.refuseOutdated(l.id, l.outdatedHello, msg.Role)
			return Nobody, nil, true
		}
	}
	if l.peer == Nobody || m.peers[l.peer].link != l.id {
		return Nobody, nil, false
	}
	if h, ok := msg.(*Heartbeat); ok {
		m.handleHeartbeat(l.peer, h)
		return Nobody, nil, true
	}
	return l.peer, msg, false
}

// handleHello validates the first message on a link and assigns the link to its peer.
func (m *peerMesh) handleHello(l *link, h *Hello) {
	listed := m.listedRank(h)
	m.reportSkew(listed, h.Wall)
	if listed != Nobody && !slices.Contains(h.Names, m.cfg.Names[m.self]) {
		m.peers[listed].omitsSelf = true
	}
	if code, text := m.validateHello(h); code != 0 {
		l.peer = listed
		if listed != Nobody {
			m.peers[listed].outdated = notOutdated
		}
		m.refuseLink(l, code, text)
		return
	}
	if h.Name == m.cfg.Names[m.self] {
		m.handleDuplicateName(l, h)
		return
	}
	h.Rank = listed // in Raft mode, the sender's own list may give it another
	copied := *h
	copied.Limits = append([]byte(nil), h.Limits...) // Limits aliases the input buffer
	if h.MaxVersion < m.version {
		l.outdatedHello = &copied
		return
	}
	l.peer = h.Rank
	p := &m.peers[h.Rank]
	switch {
	case p.hello.Incarnation == h.Incarnation || p.hello.Incarnation == 0:
		m.chooseLink(l, &copied)
	case p.link == 0:
		m.replacePeer(l, &copied)
	case p.conflict.link != 0: // close without refusing: a refusal would make the new process exit, and the old one may be dead
		m.closeLink(l.id, "waiting for a response from the previous process of that name")
	default:
		p.probeNonce = p.sentNonce + 1
		p.conflict = nameConflict{l.id, copied, m.now.Add(m.cfg.FailureTimeout), p.sentNonce + 1}
		m.sendHeartbeat(h.Rank, true)
	}
}

// listedRank returns the rank of a Hello's sender in the local peers list, or Nobody if it is
// unlisted or has this node's name.
func (m *peerMesh) listedRank(h *Hello) Rank {
	r := Rank(slices.Index(m.cfg.Names, h.Name))
	if r == m.self {
		return Nobody
	}
	return r
}

// chooseLink attaches l to its peer, or closes it if the existing link takes precedence. If each
// side dialed one link, both keep the one that the lower-priority node dialed. If the same side
// dialed both, the older link is dead and the newer is kept. The same applies to a second extra
// link: a node dials only while it has no link, so at most one dial was in flight when the existing
// link came up.
func (m *peerMesh) chooseLink(l *link, h *Hello) {
	p, r := &m.peers[l.peer], l.peer
	if p.link != 0 {
		dialledByLower := l.dialled == (m.self > r)
		if p.dialled != l.dialled && !dialledByLower && !p.closedDuplicate {
			p.closedDuplicate = true
			m.closeLink(l.id, "second link to one peer")
			return
		}
		id, dialled := l.id, l.dialled
		m.closeLink(p.link, "second link to one peer")
		m.attachLink(r, id, dialled, h)
		return
	}
	m.attachLink(r, l.id, l.dialled, h)
}

func (m *peerMesh) attachLink(r Rank, id LinkID, dialled bool, h *Hello) {
	p := &m.peers[r]
	p.hello = *h
	p.unsupported = h.MaxVersion + 1
	p.link = id
	p.dialled = dialled
	p.linkSince = m.now
	p.closedDuplicate = false
	p.roundTrip.restart()
	if !m.hasAnsweredProbe(r) {
		p.probeNonce = p.sentNonce + 1
	}
	p.echoedNonce, p.receivedNonce = p.sentNonce, 0 // only echoes of nonces sent on this link count
	p.conflict.probeNonce = p.sentNonce + 1         // likewise for resolving a name conflict
	m.actions.emit(PeerKnown{Peer: r, Hello: h})
	m.sendHeartbeat(r, true)
}

// replacePeer accepts a new process under a peer's name and discards what was known about the old
// one.
func (m *peerMesh) replacePeer(l *link, h *Hello) {
	p := &m.peers[l.peer]
	id := l.id
	dialled := l.dialled
	m.damping.handleRestart(p.hello.Incarnation)
	if p.link != 0 {
		m.closeLink(p.link, "another process took its name")
	}
	*p = peer{sentNonce: p.sentNonce, wasAlive: p.wasAlive, roundTrip: p.roundTrip, omitsSelf: p.omitsSelf} // its list may be unchanged
	m.engine.resetPeer(h.Rank)
	m.attachLink(h.Rank, id, dialled, h)
}

// checkLinks closes silent links and resolves name conflicts.
func (m *peerMesh) checkLinks() {
	for _, l := range slices.Backward(m.links) {
		if l.peer == Nobody && m.now.Sub(l.openedAt) >= m.cfg.FailureTimeout {
			m.closeLink(l.id, "no hello within the failure-detection timeout")
		}
	}
	m.forEachPeer(func(r Rank, p *peer) {
		if p.link != 0 && m.now.Sub(max(p.lastHeardAt, p.linkSince)) >= m.cfg.FailureTimeout {
			m.closeLink(p.link, "silent for the failure-detection timeout")
		}
		if p.conflict.link == 0 {
			return
		}
		l := m.findLink(p.conflict.link)
		switch {
		case p.link == 0 || p.link == p.replacedLink || m.now >= p.conflict.deadline:
			h := p.conflict.hello
			m.replacePeer(l, &h)
		case p.echoedNonce >= p.conflict.probeNonce:
			h := p.conflict.hello
			p.conflict = nameConflict{}
			m.refuseLink(l, RefusedDuplicate, m.duplicateNameMessage(&h))
		}
	})
}

func (m *peerMesh) duplicateNameMessage(h *Hello) string {
	return fmt.Sprintf("a node named %q is in the cluster already and answers; give each node its own name", h.Name)
}
