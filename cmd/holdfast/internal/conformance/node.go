package conformance

import (
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/wire"
)

// network is the nodes of one rule and the requests that have come to them.
type network struct {
	record *record
	wg     sync.WaitGroup // acceptors and readers

	mu      sync.Mutex // guards what follows, and the fields of nodes and conns that say so
	nodes   []*node
	inbox   []*request    // arrived, and neither answered by themselves nor taken by the script
	changed chan struct{} // closed and replaced whenever anything changes
}

func newNetwork(r *record) *network {
	return &network{record: r, changed: make(chan struct{})}
}

// changedLocked wakes the script if it waits.
func (w *network) changedLocked() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// node is one fake server at an address of its own.
type node struct {
	// Static.
	net  *network
	name string
	addr string
	kept address

	// Guarded by net.mu.
	role       wire.Role
	active     string // address and name of the active, as the welcome says it
	activeNode string
	features   wire.Features
	grace      time.Duration
	greeting   greeting
	backend    *node        // takes new connections, as behind a load balancer; nil = this one
	listener   net.Listener // nil: dials are refused
	conns      []*conn      // all that were ever accepted
	standing   func(r *request) *wire.Reply
}

// greeting is what a node does with a connection that was accepted.
type greeting uint8

const (
	welcomes greeting = iota
	cuts              // ends it at once
	ignores           // reads and says nothing
	denies            // answers the hello with error 2 and closes
)

// add makes a node that listens, as a standby that knows no active.
func (w *network) add() (*node, error) {
	kept, hostPort, err := reserve()
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", hostPort)
	if err != nil {
		kept.free()
		return nil, fmt.Errorf("listen on loopback: %w", err)
	}
	n := &node{net: w, addr: l.Addr().String(), kept: kept, role: wire.RoleStandby}
	w.mu.Lock()
	defer w.mu.Unlock()
	n.name = fmt.Sprintf("n%d", len(w.nodes)+1)
	w.nodes = append(w.nodes, n)
	n.acceptLocked(l)
	return n, nil
}

func (n *node) acceptLocked(l net.Listener) {
	n.listener = l
	n.net.wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return // closed by refuse or by the network's end
			}
			n.accepted(nc.(*net.TCPConn))
		}
	})
}

func (n *node) accepted(nc *net.TCPConn) {
	w := n.net
	w.mu.Lock()
	defer w.mu.Unlock()
	if n.backend != nil {
		n = n.backend
	}
	c := &conn{node: n, number: len(n.conns) + 1, nc: nc, dialled: time.Now()}
	n.conns = append(n.conns, c)
	w.record.add("%v connected", c)
	w.changedLocked()
	if n.greeting == cuts || n.listener == nil {
		c.cutLocked()
		return
	}
	w.wg.Go(c.read)
}

// serve makes n the active.
func (n *node) serve() { n.become(wire.RoleActive, nil) }

// become changes what n says of itself from the next welcome on; active may be nil.
func (n *node) become(role wire.Role, active *node) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.role, n.active, n.activeNode = role, "", ""
	if active != nil {
		n.active, n.activeNode = active.addr, active.name
	}
}

// offer sets the features and the reattach grace of n's later welcomes. By default
// it has neither, like an older node.
func (n *node) offer(features wire.Features, grace time.Duration) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.features, n.grace = features, grace
}

// balanceTo sends new connections to n's address to another node.
func (n *node) balanceTo(backend *node) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.record.add("the address of %s now leads to %s", n.name, backend.name)
	n.backend = backend
}

// greet changes what becomes of new connections.
func (n *node) greet(g greeting) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.greeting = g
}

// refuse ends the listening, so that dials are refused, and cuts every connection.
func (n *node) refuse() {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.record.add("%s refuses dials", n.name)
	n.refuseLocked()
}

func (n *node) refuseLocked() {
	if n.listener != nil {
		n.listener.Close()
		n.listener = nil
	}
	for _, c := range n.conns {
		c.cutLocked()
	}
}

// listen is the reverse of refuse.
func (n *node) listen() error {
	l, err := net.Listen("tcp", n.addr)
	if err != nil {
		return fmt.Errorf("listen again: %w", err)
	}
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.record.add("%s listens again", n.name)
	n.acceptLocked(l)
	return nil
}

// answerAll sets a standing order for all requests but hellos and pings: f is
// called by connections' readers under the mutex; nil leaves the request to the
// script.
func (n *node) answerAll(f func(r *request) *wire.Reply) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.standing = f
}

// welcomed returns the connections that stand.
func (n *node) welcomed() (conns []*conn) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	for _, c := range n.conns {
		if c.hello != nil && !c.ended {
			conns = append(conns, c)
		}
	}
	return conns
}

// dials returns when each connection was accepted.
func (n *node) dials() (at []time.Time) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	for _, c := range n.conns {
		at = append(at, c.dialled)
	}
	return at
}

// close ends every node and waits for their goroutines.
func (w *network) close() {
	w.mu.Lock()
	for _, n := range w.nodes {
		n.refuseLocked()
		n.kept.free()
	}
	w.mu.Unlock()
	w.wg.Wait()
}
