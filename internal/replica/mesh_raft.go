package replica

import (
	"math"
	"time"
)

// Mesh is the peer mesh as the Raft engine uses it. The engine sets the node's role, and exchanges
// its own messages as Envelopes.
type Mesh struct {
	peerMesh

	// From the last call of End.
	reportedState engineState
	writeTime     time.Duration

	// The switchover that the active node announced last.
	announcedSwitchover *Activate
	announcedAt         Time
}

// Envelope carries a message of the engine that owns a Mesh.
type Envelope struct{ Body []byte }

func (*Envelope) Kind() Kind { return KindEnvelope }

func (e *Envelope) codeFields(c *coder) { c.blob(&e.Body, math.MaxInt32) } // the link limits the size

// NewMesh returns the mesh of a node in Raft mode.
func NewMesh(cfg Config, now Time) (*Mesh, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	m := &Mesh{reportedState: engineState{following: Nobody}}
	m.peerMesh = newPeerMesh(cfg, now, m)
	m.raftMode = true
	return m, nil
}

// state implements engine.
func (m *Mesh) state() engineState { return m.reportedState }

// resetPeer implements engine. The Raft engine notices a new link by calling Link.
func (m *Mesh) resetPeer(Rank) {}

// Begin starts a step, and reports whether that closed a link. Until the next Begin, methods append
// their actions to act.
func (m *Mesh) Begin(now Time, act *Actions) (closedLink bool) {
	m.now, m.actions = now, act
	return m.closeOutdatedLinks()
}

// HandleInput handles an input from the links. If it is a peer's Envelope, HandleInput returns the
// body, which is borrowed from the input.
func (m *Mesh) HandleInput(in Input) (from Rank, body []byte) {
	from, msg, _ := m.handleLinkInput(in)
	switch msg := msg.(type) {
	case *Activate:
		if m.role == Active { // the old leader repeats it until it hears of the new term
			break
		}
		isRepeated := m.isSwitchoverAnnounced() && m.announcedSwitchover.Why == msg.Why
		m.announcedSwitchover, m.announcedAt = msg, m.now
		if msg.Why == WhyFailback && !isRepeated { // count it even if the promotion comes late or never
			m.damping.recordFailback(m.now)
		}
	case *Envelope:
		return from, msg.Body
	}
	return Nobody, nil
}

// Report is what a node's heartbeats say about it, apart from its role.
type Report struct {
	Position      Position
	Leader        Rank
	StateComplete bool
	Synced        bool
	Stopping      bool

	WriteTime time.Duration // of this node's disk; heartbeats do not carry it
}

// End closes silent links and sends the heartbeats that are due.
func (m *Mesh) End(r Report) {
	m.pos = r.Position
	m.stateComplete = r.StateComplete
	m.stopping = r.Stopping
	m.writeTime = r.WriteTime
	m.reportedState = engineState{following: r.Leader, synced: r.Synced && r.Leader != Nobody}
	m.checkLinks()
	m.checkLiveness()
	m.updateSplitBrainWarning()
	m.sendDueHeartbeats()
}

// PeerOn returns the peer whose current link is id, or Nobody.
func (m *Mesh) PeerOn(id LinkID) Rank {
	if l := m.findLink(id); l != nil && l.peer != Nobody && m.peers[l.peer].link == id {
		return l.peer
	}
	return Nobody
}

// Link returns the current link to a peer; 0 if there is none.
func (m *Mesh) Link(r Rank) LinkID { return m.peers[r].link }

// Alive reports whether a peer has responded within the failure-detection timeout.
func (m *Mesh) Alive(r Rank) bool { return m.isAlive(r) }

// RoundTrip returns the round trip to the farthest peer that may be running.
func (m *Mesh) RoundTrip() time.Duration { return m.roundTrip() }

// Supports reports whether a node is known to support cluster version v.
func (m *Mesh) Supports(r Rank, v ClusterVersion) bool {
	_, holdsOut := m.holdout(r, v)
	return !holdsOut
}

// Dead reports whether a peer's port refuses connections.
func (m *Mesh) Dead(r Rank) bool { return m.peers[r].dead && m.Link(r) == 0 }

// Eligible reports whether a peer is alive, in sync and not shutting down.
func (m *Mesh) Eligible(r Rank) bool {
	said := &m.peers[r].heartbeat
	return m.Alive(r) && said.Synced && !said.Stopping
}

// SetCluster sets the cluster ID. From then on a hello with another is refused.
func (m *Mesh) SetCluster(id uint64) { m.clusterID = id }

// MarkReplaced makes the process on that link yield the peer's name to any other that claims it.
func (m *Mesh) MarkReplaced(r Rank, link LinkID) { m.peers[r].replacedLink = link }

// Disconnect closes the link to a peer.
func (m *Mesh) Disconnect(r Rank, why string) { m.closeLink(m.Link(r), why) }

// SetRole changes the node's role. A promotion that was announced takes the
// announcement's reason and failback state.
func (m *Mesh) SetRole(to Role, why Why) {
	if to == m.role {
		return
	}
	m.damping.suspended = false
	if a := m.announcedSwitchover; to == Active && m.isSwitchoverAnnounced() {
		why, m.announcedSwitchover = a.Why, nil
		m.damping.inherit(m.now, a)
	}
	m.changeRole(to, why)
}

// isSwitchoverAnnounced reports whether this node still has time to catch up, be elected and commit
// after an announcement.
func (m *Mesh) isSwitchoverAnnounced() bool {
	return m.announcedSwitchover != nil && m.now.Sub(m.announcedAt) < m.cfg.FailureTimeout+3*(m.roundTrip()+2*m.writeTime)
}

// AnnounceSwitchover tells a peer why it is about to be promoted.
func (m *Mesh) AnnounceSwitchover(to Rank, why Why) {
	bypassed := m.failbackSuspendedFor(to, why)
	m.sendControl(to, &Activate{Why: why, FailbackSuspended: bypassed != 0, SuspendedFor: bypassed, FailbackAges: m.damping.ages(m.now)})
}

// FailbackDue reports whether the failback delay has passed since this node was ready to take over.
func (m *Mesh) FailbackDue(readySince Time) bool {
	return m.now.Sub(readySince) >= m.damping.delay(m.now, m.cfg.FailbackDelay)
}

// ObserveToken raises the highest token known to be in use.
func (m *Mesh) ObserveToken(t Token) { m.highestToken = max(m.highestToken, t) }

// Note emits a Note action.
func (m *Mesh) Note(f Fact, r Rank, text string) { m.emitNote(f, r, text) }

// Status returns the state of this node, and of its peers according to their heartbeats.
func (m *Mesh) Status() Status {
	s := m.status()
	for i := range s.Peers {
		p := &s.Peers[i]
		p.Synced = p.Alive && (p.Role == Active || m.peers[p.Rank].heartbeat.Synced)
	}
	return s
}
