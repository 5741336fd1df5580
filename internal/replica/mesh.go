package replica

import "math"

// Mesh is the part of a Machine that every cluster mode needs: hellos and
// refusals, one link per peer, heartbeats, and failback damping. It elects and
// replicates nothing. The engine that owns it says which role the node has, and
// exchanges its own messages as Envelopes.
type Mesh struct {
	m *Machine

	// The switchover that the active node announced last.
	announced   *Activate
	announcedAt Time
}

// Envelope carries a message of the engine that owns a Mesh.
type Envelope struct{ Body []byte }

func (*Envelope) Kind() Kind { return KindEnvelope }

func (e *Envelope) fields(c *coder) { c.blob(&e.Body, math.MaxInt32) } // the link limits the size

// NewMesh returns the mesh of a node in Raft mode.
func NewMesh(cfg Config, now Time) (*Mesh, error) {
	m, err := New(cfg, now)
	if err != nil {
		return nil, err
	}
	m.raft = true
	return &Mesh{m: m}, nil
}

// Begin starts a step. Until the next Begin, methods append their actions to act.
func (x *Mesh) Begin(now Time, act *Actions) { x.m.now, x.m.act = now, act }

// Take handles an input from the links. If it is a peer's Envelope, Take returns
// the body, which is borrowed from the input.
func (x *Mesh) Take(in Input) (from Rank, body []byte) {
	m := x.m
	got, ok := in.(Received)
	if !ok {
		m.take(in)
		return Nobody, nil
	}
	from = x.PeerOn(got.Link)
	msg, _ := DecodeMessage(got.Data) // received refuses garbage
	switch msg := msg.(type) {
	case nil, *Hello, *Refuse, *Heartbeat:
		m.received(got)
	case *Activate:
		if from != Nobody {
			x.announced, x.announcedAt = msg, m.now
		}
	case *Envelope:
		return from, msg.Body
	}
	return Nobody, nil
}

// Report is what a node's heartbeats say about it, apart from its role.
type Report struct {
	Position Position
	Leader   Rank
	Whole    bool
	Synced   bool
	Stopping bool
}

// End closes silent links and sends the heartbeats that are due.
func (x *Mesh) End(r Report) {
	m := x.m
	m.pos, m.whole, m.stopping = r.Position, r.Whole, r.Stopping
	m.follow = following{rank: r.Leader}
	if r.Synced {
		m.follow.phase = inStep
	}
	m.watchLinks()
	m.watchPeers()
	m.watchApart()
	m.beat()
}

// PeerOn returns the peer whose current link is id, or Nobody.
func (x *Mesh) PeerOn(id LinkID) Rank {
	if l := x.m.findLink(id); l != nil && l.peer != Nobody && x.m.peers[l.peer].link == id {
		return l.peer
	}
	return Nobody
}

// Link returns the current link to a peer; 0 if there is none.
func (x *Mesh) Link(r Rank) LinkID { return x.m.peers[r].link }

// Alive reports whether a peer has answered within the failure-detection timeout.
func (x *Mesh) Alive(r Rank) bool { return x.m.alive(r) }

// Dead reports whether a peer's port refuses connections.
func (x *Mesh) Dead(r Rank) bool { return x.m.peers[r].dead && x.Link(r) == 0 }

// Eligible reports whether a peer is alive, in sync and not shutting down.
func (x *Mesh) Eligible(r Rank) bool {
	said := &x.m.peers[r].said
	return x.Alive(r) && said.Synced && !said.Stopping
}

// SetCluster sets the cluster ID. From then on a hello with another is refused.
func (x *Mesh) SetCluster(id uint64) { x.m.cluster = id }

// Disconnect closes the link to a peer.
func (x *Mesh) Disconnect(r Rank, why string) { x.m.closeLink(x.Link(r), why) }

// SetRole changes the node's role. A promotion that was announced takes the
// announcement's reason and failback state.
func (x *Mesh) SetRole(to Role, why Why) {
	m := x.m
	if to == m.role {
		return
	}
	m.damping.off = false
	if a := x.announced; to == Active && a != nil && m.now.Sub(x.announcedAt) < m.cfg.Suspicion {
		why, x.announced = a.Why, nil
		m.damping.take(m.now, a)
	}
	m.changeRole(to, why)
}

// AnnounceSwitchover tells a peer why it is about to be promoted.
func (x *Mesh) AnnounceSwitchover(to Rank, why Why) {
	m := x.m
	m.handoff.to, m.handoff.why = to, why
	aside := m.putAside()
	m.tell(to, &Activate{Why: why, TakeBacksOff: aside != 0, OffFor: aside, TakeBacks: m.damping.ages(m.now)})
}

// FailbackDue reports whether this node has been in sync long enough to take over.
func (x *Mesh) FailbackDue(syncedSince Time) bool {
	m := x.m
	return m.cfg.Preempt && m.now.Sub(syncedSince) >= m.damping.delay(m.now, m.cfg.TakeBackDelay)
}

// Hear raises the highest token known to be in use.
func (x *Mesh) Hear(t Token) { x.m.highest = max(x.m.highest, t) }

// Note reports a fact.
func (x *Mesh) Note(f Fact, r Rank, text string) { x.m.note(f, r, text) }

// Status describes the node and its peers as their heartbeats do.
func (x *Mesh) Status() Status {
	s := x.m.Status()
	for i := range s.Peers {
		p := &s.Peers[i]
		p.Synced = p.Alive && (p.Role == Active || x.m.peers[p.Rank].said.Synced)
	}
	return s
}

// These are the Machine's methods of the same names.

func (x *Mesh) Role() Role            { return x.m.role }
func (x *Mesh) Highest() Token        { return x.m.highest }
func (x *Mesh) Pointer() (Rank, bool) { return x.m.Pointer() }
func (x *Mesh) TakeBacksOff() bool    { return x.m.TakeBacksOff() }
func (x *Mesh) Apart() string         { return x.m.Apart() }
