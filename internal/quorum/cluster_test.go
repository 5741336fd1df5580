package quorum

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/replica"
)

// cluster runs engines in virtual time, with links and disks that take no time. It is for
// orders of events that are too rare for the random simulation in internal/test/sim.
type cluster struct {
	*testing.T
	now           replica.Time
	nodes         []*testNode
	replaced      []*testNode // further machines with the name of a node
	links         map[replica.LinkID][2]*testNode
	lastID        uint64   // last ID given to a link or a process start
	pendingInputs []func() // inputs that are not delivered yet

	// dropMessage, if set, sees every Raft message that a node sends and reports whether to drop
	// it.
	dropMessage func(m *pb.Message) bool
}

type testNode struct {
	*Engine    // nil while the node is stopped
	cluster    *cluster
	rank       replica.Rank
	journal    replica.Position
	maxVersion replica.ClusterVersion
	table      counterState
	exitAction replica.Exit
	busyLinks  bool // they pull no bulk messages
	paused     bool // it gets no ticks

	activations int

	stored   Stored
	slowDisk bool     // a write stays in unsynced until sync is called
	unsynced *Persist // lost when the node stops
}

// counterState is a replica.State that counts its events, which are one byte each.
type counterState struct {
	n       uint64
	version replica.ClusterVersion
}

const chunkPrefix = '='

func (s *counterState) Apply(_ replica.Time, events []byte) (divergent, unknown int) {
	if len(events) > 0 && events[0] == chunkPrefix {
		s.n = binary.BigEndian.Uint64(events[1:])
	} else {
		s.n += uint64(len(events))
	}
	return 0, 0
}

func (s *counterState) Chunk(replica.Time, uint64) (events []byte, next uint64) {
	return binary.BigEndian.AppendUint64([]byte{chunkPrefix}, s.n), 0
}

func (s *counterState) Sum() uint64   { return s.n }
func (s *counterState) Import() error { return nil }

func (s *counterState) Version() replica.ClusterVersion { return s.version }

// newCluster returns three stopped nodes with empty disks.
func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, now: ClockStart, links: map[replica.LinkID][2]*testNode{}}
	for range MinVoters {
		c.addNode()
	}
	return c
}

// servingCluster returns three voters, of which the first is active.
func servingCluster(t *testing.T) *cluster {
	c := newCluster(t)
	c.startAll()
	if first := c.nodes[0]; !first.MayServe(c.now) || first.Quorum().Voters != MinVoters {
		t.Fatalf("no cluster has formed: %s, %+v", first.IneligibleReason(), first.Quorum())
	}
	return c
}

// addNode extends the peer list. Each node sees the change at its next start.
func (c *cluster) addNode() *testNode {
	n := &testNode{cluster: c, rank: replica.Rank(len(c.nodes))}
	c.nodes = append(c.nodes, n)
	return n
}

// startAll starts or restarts every node, and runs long enough for the first to be elected.
func (c *cluster) startAll() {
	for _, n := range c.nodes {
		n.stop()
	}
	for _, n := range c.nodes {
		n.start()
	}
	c.run(10 * time.Second)
}

func (c *cluster) run(d time.Duration) {
	for end := c.now.Add(d); c.now < end; {
		c.now = c.now.Add(10 * time.Millisecond)
		for _, n := range slices.Concat(c.nodes, c.replaced) {
			if !n.paused {
				n.queueInput(replica.Tick{})
			}
		}
		c.deliverAll()
	}
}

// deliverAll delivers inputs until none is left. No time passes.
func (c *cluster) deliverAll() {
	for len(c.pendingInputs) > 0 {
		next := c.pendingInputs[0]
		c.pendingInputs = c.pendingInputs[1:]
		next()
	}
}

func (c *cluster) closeLink(id replica.LinkID) {
	if ends, open := c.links[id]; open {
		delete(c.links, id)
		ends[0].queueInput(replica.LinkDown{Link: id})
		ends[1].queueInput(replica.LinkDown{Link: id})
	}
}

func (n *testNode) start() {
	c, cfg := n.cluster, replica.DefaultConfig()
	c.lastID++
	cfg.Rank, cfg.Incarnation, cfg.MaxVersion = n.rank, replica.Incarnation(c.lastID), n.maxVersion
	for i := range c.nodes {
		cfg.Names = append(cfg.Names, fmt.Sprint("n", i))
	}
	n.table = counterState{}
	var err error
	if n.Engine, err = New(cfg, Config{Stored: n.stored, Save: n.save, Journal: n.journal}, &n.table, c.now); err != nil {
		c.Fatal(err)
	}
	n.connect()
}

// connect opens a link to every other running node.
func (n *testNode) connect() {
	c := n.cluster
	for _, other := range c.nodes {
		if other.rank != n.rank && other.Engine != nil {
			c.lastID++
			id := replica.LinkID(c.lastID)
			c.links[id] = [2]*testNode{n, other}
			other.queueInput(replica.LinkUp{Link: id})
			n.queueInput(replica.LinkUp{Link: id, Dialled: true})
		}
	}
	c.deliverAll()
}

// stop crashes the node.
func (n *testNode) stop() {
	n.Engine, n.unsynced = nil, nil
	n.disconnect()
}

// disconnect closes the node's links.
func (n *testNode) disconnect() {
	for id := range replica.LinkID(n.cluster.lastID + 1) {
		if ends := n.cluster.links[id]; slices.Contains(ends[:], n) {
			n.cluster.closeLink(id)
		}
	}
}

func (n *testNode) save(p *Persist) {
	if n.unsynced = p; !n.slowDisk {
		n.sync()
	}
}

// sync completes the write in flight, and from then on the disk is fast.
func (n *testNode) sync() {
	if n.slowDisk = false; n.unsynced != nil {
		n.stored.Add(n.unsynced)
		n.unsynced = nil
		n.queueInput(Persisted{})
	}
}

// replicateEvent makes the active node add an event to its table and replicate it.
func (n *testNode) replicateEvent() {
	n.table.n++
	n.step(replica.Events{Run: []byte("e"), Count: 1})
	n.cluster.run(300 * time.Millisecond)
}

// sendRaftMessage delivers a Raft message as if n had sent it.
func (n *testNode) sendRaftMessage(to *testNode, m *pb.Message) {
	m.From, m.To = new(n.id.Member), new(to.id.Member)
	data := replica.AppendMessage(nil, &replica.Envelope{Body: n.appendMessage(nil, m)})
	to.queueInput(replica.Received{Link: n.mesh.Link(to.rank), Data: data})
	n.cluster.deliverAll()
}

// queueInput queues an input for the node's current process.
func (n *testNode) queueInput(in replica.Input) {
	process := n.Engine
	n.cluster.pendingInputs = append(n.cluster.pendingInputs, func() {
		if process != nil && process == n.Engine {
			n.step(in)
		}
	})
}

func (n *testNode) step(in replica.Input) {
	var act replica.Actions
	n.Step(n.cluster.now, in, &act)
	for _, a := range act.List {
		switch a := a.(type) {
		case replica.Send:
			n.transmit(a)
		case replica.Wake:
			if !n.busyLinks {
				n.queueInput(replica.Pull{Link: a.Link, Max: 1 << 20})
			}
		case replica.CloseLink:
			n.cluster.closeLink(a.Link)
		case replica.BecomeActive:
			n.activations++
			n.table.n++
			n.step(replica.Activated{Epoch: replica.Epoch(a.PeerToken + 1), Run: []byte("e")})
		case replica.Exit:
			n.exitAction = a
			n.stop()
		}
	}
}

func (n *testNode) transmit(a replica.Send) {
	if m := n.cluster.raftMessage(a.Msg); m != nil && n.cluster.dropMessage != nil && n.cluster.dropMessage(m) {
		return
	}
	for _, end := range n.cluster.links[a.Link] {
		if end != nil && end != n {
			end.queueInput(replica.Received{Link: a.Link, Data: replica.AppendMessage(nil, a.Msg)})
		}
	}
}

// raftMessage returns the Raft message in msg, or nil.
func (c *cluster) raftMessage(msg replica.Message) *pb.Message {
	const header = 2 + 3*8
	envelope, ok := msg.(*replica.Envelope)
	if !ok || envelope.Body[1] != kindRaft {
		return nil
	}
	m := new(pb.Message)
	if err := proto.Unmarshal(envelope.Body[header:], m); err != nil {
		c.Fatal(err)
	}
	return m
}
