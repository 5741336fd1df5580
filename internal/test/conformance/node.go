package main

import (
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/wire"
)

// network holds the fake nodes of one rule and the requests that they have received.
type network struct {
	trace *traceLog
	wg    sync.WaitGroup // accept and read goroutines

	mu            sync.Mutex // guards the fields below, and the marked fields of node and conn
	nodes         []*node
	active        *node         // the node that became active last; nil before the first
	inbox         []*request    // requests that got no automatic response and that the script has not taken
	changedSignal chan struct{} // closed and replaced whenever anything changes
}

func newNetwork(r *traceLog) *network {
	return &network{trace: r, changedSignal: make(chan struct{})}
}

// notifyLocked wakes the script if it is waiting.
func (w *network) notifyLocked() {
	close(w.changedSignal)
	w.changedSignal = make(chan struct{})
}

// node is a fake server with its own address.
type node struct {
	// Immutable.
	net         *network
	name        string
	addr        string
	reservation portReservation

	// Guarded by net.mu.
	role          wire.Role
	activeAddr    string // the active node as announced in the welcome
	activeName    string
	features      wire.Features
	reattachGrace time.Duration
	defaultLease  time.Duration // 0 = defaultLeaseMS
	httpField     string        // the welcome's http field, which ends in the instance ID
	cluster       string        // the cluster ID in the welcome
	peers         string        // the peers in the welcome
	welcomeDelay  time.Duration // as for a distant node
	acceptMode    acceptMode
	backend       *node        // receives new connections, as behind a load balancer; nil = this node
	listener      net.Listener // nil while dials are refused
	conns         []*conn      // every accepted connection, including closed ones
	autoReply     func(r *request) *wire.Reply
}

// acceptMode is how a node treats accepted connections.
type acceptMode uint8

const (
	acceptAndWelcome    acceptMode = iota
	acceptAndReset                 // resets the connection immediately
	acceptAndIgnore                // reads requests but responds only to pings
	acceptAndFreeze                // reads requests and responds to none
	acceptAndRejectAuth            // responds to the hello with "unauthenticated" and closes
)

// addNode starts a listening node, as a standby that knows no active node.
func (w *network) addNode() (*node, error) {
	reservation, hostPort, err := reservePort()
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", hostPort)
	if err != nil {
		reservation.release()
		return nil, fmt.Errorf("listen on loopback: %w", err)
	}
	n := &node{
		net: w, addr: l.Addr().String(), reservation: reservation, role: wire.RoleStandby,
		features: wire.Baseline, reattachGrace: defaultReattachGrace, cluster: listedCluster,
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	n.name = fmt.Sprintf("n%d", len(w.nodes)+1)
	w.nodes = append(w.nodes, n)
	n.startAcceptLoopLocked(l)
	return n, nil
}

func (n *node) startAcceptLoopLocked(l net.Listener) {
	n.listener = l
	n.net.wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return // the listener was closed by crash or network.close
			}
			n.handleConn(nc.(*net.TCPConn))
		}
	})
}

func (n *node) handleConn(nc *net.TCPConn) {
	w := n.net
	w.mu.Lock()
	defer w.mu.Unlock()
	if n.backend != nil {
		n = n.backend
	}
	c := &conn{node: n, number: len(n.conns) + 1, nc: nc, acceptedAt: time.Now(), halfOpen: n.acceptMode == acceptAndFreeze}
	n.conns = append(n.conns, c)
	w.trace.add("%v connected", c)
	w.notifyLocked()
	if n.acceptMode == acceptAndReset || n.listener == nil {
		c.resetLocked()
		return
	}
	delay := n.welcomeDelay
	w.wg.Go(func() {
		time.Sleep(delay)
		c.readLoop()
	})
}

// becomeActive makes n the active node.
func (n *node) becomeActive() { n.setRole(wire.RoleActive, nil) }

// setRole sets the role and the active node that n announces in later welcomes. active may be nil.
func (n *node) setRole(role wire.Role, active *node) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.role = role
	n.activeAddr = ""
	n.activeName = ""
	if role == wire.RoleActive {
		n.net.active = n
	}
	if active != nil {
		n.activeAddr, n.activeName = active.addr, active.name
	}
}

// defaultReattachGrace is the grace that a node announces unless a rule sets another.
const defaultReattachGrace = 5 * time.Second

// setFeatures sets the features and the reattach grace that n announces in later welcomes.
func (n *node) setFeatures(features wire.Features, grace time.Duration) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.features, n.reattachGrace = features, grace
}

// setDefaultLease sets the default lease that n states in later welcomes.
func (n *node) setDefaultLease(d time.Duration) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.defaultLease = d
}

// setIDs sets the instance ID and the cluster ID, which may be empty, that n states in later
// welcomes. By default it states only a cluster ID, which all nodes share.
func (n *node) setIDs(instance, cluster string) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.httpField, n.cluster = n.addr+" #"+instance, cluster
}

// setPeers sets the peers that n states in later welcomes.
func (n *node) setPeers(peers string) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.peers = peers
}

// delayWelcomes makes n wait for d before it reads from a new connection.
func (n *node) delayWelcomes(d time.Duration) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.welcomeDelay = d
}

// balanceTo hands new connections to n's address over to backend, as a load balancer would.
func (n *node) balanceTo(backend *node) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.trace.add("the address of %s now leads to %s", n.name, backend.name)
	n.backend = backend
}

// setAcceptMode changes how n treats new connections.
func (n *node) setAcceptMode(mode acceptMode) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.acceptMode = mode
}

// crash closes the listener, so that dials are refused, and resets every connection.
func (n *node) crash() {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.trace.add("%s refuses dials", n.name)
	n.crashLocked()
}

func (n *node) crashLocked() {
	if n.listener != nil {
		n.listener.Close()
		n.listener = nil
	}
	for _, c := range n.conns {
		c.resetLocked()
	}
}

// freeze simulates a stopped process: its connections stay open and the kernel accepts new ones,
// but nothing gets a response.
func (n *node) freeze() {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.trace.add("%s freezes", n.name)
	n.acceptMode = acceptAndFreeze
	for _, c := range n.conns {
		c.halfOpen = true
	}
}

// restart listens again on the same address after crash.
func (n *node) restart() error {
	l, err := net.Listen("tcp", n.addr)
	if err != nil {
		return fmt.Errorf("listen again: %w", err)
	}
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.net.trace.add("%s listens again", n.name)
	n.startAcceptLoopLocked(l)
	return nil
}

// setAutoReply sets a function that responds to all requests except hellos and pings. The read
// goroutines call f under the mutex. If f is nil or returns nil, a probe gets its usual response and
// any other request is left to the script.
func (n *node) setAutoReply(f func(r *request) *wire.Reply) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	n.autoReply = f
}

// openConns returns the open connections that have completed the hello.
func (n *node) openConns() (conns []*conn) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	for _, c := range n.conns {
		if c.hello != nil && !c.closed {
			conns = append(conns, c)
		}
	}
	return conns
}

// acceptTimes returns when each connection was accepted.
func (n *node) acceptTimes() (at []time.Time) {
	n.net.mu.Lock()
	defer n.net.mu.Unlock()
	for _, c := range n.conns {
		at = append(at, c.acceptedAt)
	}
	return at
}

// close stops every node and waits for its goroutines.
func (w *network) close() {
	w.mu.Lock()
	for _, n := range w.nodes {
		n.crashLocked()
		n.reservation.release()
	}
	w.mu.Unlock()
	w.wg.Wait()
}
