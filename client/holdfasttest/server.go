package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest/internal/mode"
	"holdfast/internal/replica"
)

// Server is an in-process Holdfast server or cluster. It is safe for concurrent use.
type Server struct {
	// Immutable after construction.
	t           testing.TB // nil if created by Start
	raft        mode.Raft  // nil in priority mode
	clock       clock
	proxies     []*proxy // by rank
	network     *network
	changes     signal // signalled when roles, locks or queues change
	stopNetwork func()
	closeOnce   func()

	mu      sync.Mutex       // guards the fields below
	nodes   []*process       // by rank; nil while a node is down
	clients []*client.Client // created by Client
}

// New starts a single server, which stops when the test ends.
func New(t testing.TB) *Server {
	t.Helper()
	return NewCluster(t, 1)
}

// NewCluster starts a cluster of 1 to 8 nodes, called n1, n2 and so on. n1 is active at first, and
// the others are standbys. The cluster stops when the test ends.
func NewCluster(t testing.TB, nodes int) *Server {
	t.Helper()
	s, err := start(t, nodes, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// Start is NewCluster without a test, for TestMain and examples. The caller must call
// Close. Later failures cause a panic.
func Start(nodes int) (*Server, error) { return start(nil, nodes, nil) }

func init() {
	mode.Start = func(t testing.TB, nodes int, raft mode.Raft) (any, error) { return start(t, nodes, raft) }
}

func start(t testing.TB, nodes int, raft mode.Raft) (*Server, error) {
	if nodes < 1 || nodes > replica.MaxNodes {
		return nil, fmt.Errorf("holdfasttest: a cluster of %d nodes; must be 1 to %d", nodes, replica.MaxNodes)
	}
	s := &Server{t: t, raft: raft, clock: clock{began: time.Now()}, nodes: make([]*process, nodes)}
	s.network = newNetwork(nodes, s.changes.notify)
	s.stopNetwork = runInBackground(s.network.run)
	s.closeOnce = sync.OnceFunc(s.close)
	for rank := range nodes {
		d, err := newProxy(nodeName(rank))
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("holdfasttest: %w", err)
		}
		s.proxies = append(s.proxies, d)
	}
	if err := s.startAll(); err != nil {
		s.Close()
		return nil, fmt.Errorf("holdfasttest: %w", err)
	}
	return s, nil
}

// Close stops the server. To a client that is still connected, this looks like a crash. It may be
// called more than once.
func (s *Server) Close() { s.closeOnce() }

func (s *Server) close() {
	for _, p := range s.runningNodes() {
		p.crash()
	}
	s.stopNetwork()
	for _, d := range s.proxies {
		d.close()
	}
}

// Client returns a new client for all nodes, which is closed when the test ends. With a server from
// Start, the caller must close it. It reconnects within milliseconds, unless opts override that.
func (s *Server) Client(opts ...client.Option) *client.Client {
	c, err := client.New(s.Addrs(), append([]client.Option{client.WithDialer(s.Dial), client.WithoutTLS(), client.WithReconnect(20 * time.Millisecond)}, opts...)...)
	if err != nil {
		s.fail("%v", err)
	}
	if s.t != nil {
		s.t.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, c)
	return c
}

// Addrs returns the native loopback addresses of all nodes, by rank. In a testing/synctest bubble
// only Dial can reach them.
func (s *Server) Addrs() []string {
	var addrs []string
	for _, d := range s.proxies {
		addrs = append(addrs, d.addr)
	}
	return addrs
}

// Dial connects to one of Addrs in memory, without a socket. Pass it to client.WithDialer.
func (s *Server) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	i := slices.IndexFunc(s.proxies, func(d *proxy) bool { return d.addr == addr })
	if i < 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: memoryAddr(addr), Err: errors.New("no node of this test server has that address")}
	}
	nc, err := s.proxies[i].dial(ctx)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: memoryAddr(addr), Err: err}
	}
	return nc, nil
}

func (s *Server) setNode(rank int, p *process) {
	s.mu.Lock()
	s.nodes[rank] = p
	s.mu.Unlock()
	s.changes.notify()
}

// runningNodes returns the nodes that are running.
func (s *Server) runningNodes() (all []*process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.nodes {
		if p != nil {
			all = append(all, p)
		}
	}
	return all
}

// activeNodes returns the active nodes. There is more than one only during a partition.
func (s *Server) activeNodes() []*process {
	return slices.DeleteFunc(s.runningNodes(), func(p *process) bool { return !p.isActive() })
}

// awaitTimeout limits the server's internal waits. None takes a tenth of it unless the machine is
// overloaded.
const awaitTimeout = 30 * time.Second

// awaitPollInterval is for changes that no node logs, such as a follower's new Raft term.
const awaitPollInterval = 10 * time.Millisecond

// await checks done after each change until it returns true. It returns false after awaitTimeout.
func (s *Server) await(done func() bool) bool {
	late := time.NewTimer(awaitTimeout)
	defer late.Stop()
	for {
		changed := s.changes.nextChange()
		if done() {
			return true
		}
		select {
		case <-changed:
		case <-time.After(awaitPollInterval):
		case <-late.C:
			return false
		}
	}
}

// fail fails the test, or panics if there is none.
func (s *Server) fail(format string, args ...any) {
	text := "holdfasttest: " + fmt.Sprintf(format, args...)
	if s.t == nil {
		panic(text)
	}
	s.t.Helper()
	s.t.Fatal(text)
}
