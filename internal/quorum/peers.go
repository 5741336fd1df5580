package quorum

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/replica"
)

// A peer message is version u8 | kind u8 | cluster ID u64, and then:
const (
	kindInfo = iota + 1 // member u64 | journal epoch u64, seq u64 | has log u8 | caught up u8 | wants failback u8
	kindRaft            // sender's clock u64 | sender's commit index u64 | raftpb.Message
)

// maxQueued limits the appends that wait for one link. Raft resends what is dropped.
const maxQueued = 256

// ErrIncompleteLog stops a node whose log lacks entries that it has acknowledged.
// Only a leader can reveal that, so the caller must remember it across restarts.
var ErrIncompleteLog = errors.New("its data directory was restored or lost writes; " + RejoinAdvice)

type peers struct {
	byRank    []peer // this node's own entry stays zero
	announced *info  // what all linked peers were told; nil = tell them again
	pulled    []byte // the messages of the latest pull, which the link has copied
}

// peer is what is known of a node through its current link.
type peer struct {
	link  replica.LinkID
	known bool // info has arrived
	info
	queue []*pb.Message // appends that wait for the bulk lane
}

// info is what a node tells its peers about itself.
type info struct {
	Identity      // Member is 0 until the identity is durable
	journal       replica.Position
	hasLog        bool
	caughtUp      bool
	wantsFailback bool
}

// trackLinks forgets what was learned through a link that is gone.
func (e *Engine) trackLinks() {
	for r := range e.peers.byRank {
		if link := e.mesh.Link(replica.Rank(r)); link != e.peers.byRank[r].link {
			// The member ID outlives the link, so that a refused redial names the member that died.
			member := e.peers.byRank[r].Member
			e.peers.byRank[r] = peer{link: link, info: info{Identity: Identity{Member: member}}}
			e.peers.announced = nil
		}
	}
}

// rankOf returns the node that last had a member ID, or Nobody.
func (e *Engine) rankOf(member uint64) replica.Rank {
	switch member {
	case raft.None:
		return replica.Nobody
	case e.id.Member:
		return e.node.Rank
	}
	return replica.Rank(slices.IndexFunc(e.peers.byRank, func(p peer) bool { return p.Member == member }))
}

func (e *Engine) alive(member uint64) bool {
	r := e.rankOf(member)
	return r == e.node.Rank || r != replica.Nobody && e.mesh.Alive(r)
}

// announce sends the heartbeats and the info that are due.
func (e *Engine) announce() {
	e.mesh.End(replica.Report{
		Position: e.Position(), Leader: e.rankOf(e.soft.Lead), Whole: e.table.whole, Synced: e.Synced(), Stopping: e.stopBy != 0,
	})
	e.trackLinks()
	own := info{Identity: e.id, journal: e.cfg.Journal, hasLog: e.lastIndex() > 0, caughtUp: e.caughtUp(), wantsFailback: e.wantsFailback()}
	if e.raft == nil || e.refusesNewCluster() { // a founder waits for every node's member ID
		own.Member = 0
	}
	if last := e.peers.announced; last != nil && *last == own {
		return
	}
	e.peers.announced = new(own)
	body := appendUints([]byte{formatVersion, kindInfo}, own.Cluster, own.Member, uint64(own.journal.Epoch), uint64(own.journal.Seq))
	body = appendBool(appendBool(appendBool(body, own.hasLog), own.caughtUp), own.wantsFailback)
	for _, p := range e.peers.byRank {
		if p.link != 0 {
			e.do(replica.Send{Link: p.link, Lane: replica.Control, Msg: &replica.Envelope{Body: body}})
		}
	}
}

// send passes a Raft message to the link: appends as bulk, the rest as control.
func (e *Engine) send(m *pb.Message) {
	if m.GetType() == pb.MsgSnap { // it is a few bytes; if it is lost, the next probe says so
		e.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
	r := e.rankOf(m.GetTo())
	if r == replica.Nobody || e.peers.byRank[r].link == 0 || len(e.peers.byRank[r].queue) == maxQueued {
		e.raft.ReportUnreachable(m.GetTo())
		return
	}
	p := &e.peers.byRank[r]
	if m.GetType() != pb.MsgApp {
		e.do(replica.Send{Link: p.link, Lane: replica.Control, Msg: &replica.Envelope{Body: e.appendMessage(make([]byte, 0, 96), m)}})
		return
	}
	// An empty append only carries the commit index. It waits for the next tick, and
	// under load the next append replaces it, which halves the messages.
	if n := len(p.queue); n > 0 && len(p.queue[n-1].Entries) == 0 {
		p.queue = p.queue[:n-1]
	}
	p.queue = append(p.queue, m)
	if len(m.Entries) > 0 || !e.MayServe(e.now) {
		e.do(replica.Wake{Link: p.link})
	}
}

func (e *Engine) wakeSenders() {
	for _, p := range e.peers.byRank {
		if len(p.queue) > 0 {
			e.do(replica.Wake{Link: p.link})
		}
	}
}

func (e *Engine) pull(in replica.Pull) {
	r := e.mesh.PeerOn(in.Link)
	if r == replica.Nobody {
		return
	}
	p := &e.peers.byRank[r]
	n, buf := 0, e.peers.pulled[:0]
	for ; n < len(p.queue) && len(buf) < in.Max; n++ {
		start := len(buf)
		buf = e.appendMessage(buf, p.queue[n])
		e.do(replica.Send{Link: in.Link, Lane: replica.Bulk, Msg: &replica.Envelope{Body: buf[start:]}})
	}
	p.queue, e.peers.pulled = slices.Delete(p.queue, 0, n), buf
}

func (e *Engine) appendMessage(b []byte, m *pb.Message) []byte {
	b = appendUints(append(b, formatVersion, kindRaft), e.id.Cluster, uint64(e.now), e.commit)
	b, err := proto.MarshalOptions{}.MarshalAppend(b, m)
	must(err)
	return b
}

func (e *Engine) receive(from replica.Rank, body []byte) {
	r := reader{rest: body}
	r.version()
	kind, cluster := r.byte(), r.uint()
	switch {
	case cluster != 0 && e.id.Cluster != 0 && cluster != e.id.Cluster:
		e.mesh.Disconnect(from, "another Raft cluster") // the next hello is refused, with advice
	case kind == kindInfo:
		said := info{Identity{cluster, r.uint()}, r.position(), r.byte() != 0, r.byte() != 0, r.byte() != 0}
		if p := &e.peers.byRank[from]; r.err == nil {
			p.info, p.known = said, true
		}
	case kind == kindRaft:
		sentAt, commit, m := replica.Time(r.uint()), r.uint(), new(pb.Message)
		if r.err == nil {
			r.err = proto.Unmarshal(r.rest, m)
		}
		if r.err == nil && m.GetFrom() == e.peers.byRank[from].Member {
			e.receiveRaft(m, sentAt, commit)
		}
	}
	if r.err != nil {
		e.mesh.Disconnect(from, "unreadable Raft message: "+r.err.Error())
	}
}

func (e *Engine) receiveRaft(m *pb.Message, sentAt replica.Time, commit uint64) {
	if e.raft == nil || m.GetTo() != e.id.Member || e.diskStalled() || e.outranks(m) {
		return
	}
	current := m.GetTerm() >= e.hard.GetTerm()
	if current && m.GetType() == pb.MsgHeartbeat && m.GetCommit() > e.lastIndex() {
		e.fail("the Raft log ends at entry %d, but this node has acknowledged entry %d: %w",
			e.lastIndex(), m.GetCommit(), ErrIncompleteLog)
		return
	}
	for _, entry := range m.Entries {
		shiftTime(entry, e.now-sentAt)
	}
	if current {
		e.observe(m, commit)
	}
	_ = e.raft.Step(m) // fails only for the response of a removed member
}
