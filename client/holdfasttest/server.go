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

// Server is a Holdfast server, or a cluster of them, inside this process. Its
// methods may be called by any goroutine.
type Server struct {
	// Static after construction.
	t       testing.TB // nil: of Start
	raft    mode.Raft  // nil: priority mode
	clock   clock
	doors   []*door // of each node
	network *network
	changes signal // of roles, locks and queues
	endWire func()
	end     func()

	mu      sync.Mutex       // guards what follows
	nodes   []*process       // by rank; nil: it is down
	clients []*client.Client // that Client has made
}

// New starts a single server. It ends with the test.
func New(t testing.TB) *Server {
	t.Helper()
	return NewCluster(t, 1)
}

// NewCluster starts a cluster of 1 to 8 nodes, called n1, n2 and so on. n1 is
// active at first, the others follow it. It ends with the test.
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
		return nil, fmt.Errorf("holdfasttest: a cluster of %d nodes; 1 to %d", nodes, replica.MaxNodes)
	}
	s := &Server{t: t, raft: raft, clock: clock{began: time.Now()}, nodes: make([]*process, nodes)}
	s.network = newNetwork(nodes, s.changes.changed)
	s.endWire = background(s.network.run)
	s.end = sync.OnceFunc(s.close)
	for rank := range nodes {
		d, err := newDoor(nameOf(rank))
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("holdfasttest: %w", err)
		}
		s.doors = append(s.doors, d)
	}
	if err := s.startAll(); err != nil {
		s.Close()
		return nil, fmt.Errorf("holdfasttest: %w", err)
	}
	return s, nil
}

// Close ends the server. A client that is still connected sees it crash. It may
// be called twice.
func (s *Server) Close() { s.end() }

func (s *Server) close() {
	for _, p := range s.alive() {
		p.crash()
	}
	s.endWire()
	for _, d := range s.doors {
		d.close()
	}
}

// Client returns a new client of all nodes, which is closed when the test ends.
// Where there is no test, the caller closes it. It reconnects within
// milliseconds; opts come after that setting and can change it.
func (s *Server) Client(opts ...client.Option) *client.Client {
	c, err := client.New(s.Addrs(), append([]client.Option{client.WithDialer(s.Dial), client.WithReconnect(20 * time.Millisecond)}, opts...)...)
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

// Addrs returns the native addresses of all nodes, by rank: ports of this
// machine's loopback interface. In a bubble of testing/synctest only Dial can
// reach them.
func (s *Server) Addrs() []string {
	var addrs []string
	for _, d := range s.doors {
		addrs = append(addrs, d.addr)
	}
	return addrs
}

// Dial connects to one of Addrs in memory, without a socket: for
// client.WithDialer.
func (s *Server) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	i := slices.IndexFunc(s.doors, func(d *door) bool { return d.addr == addr })
	if i < 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: address(addr), Err: errors.New("no node of this test server has that address")}
	}
	nc, err := s.doors[i].dial(ctx)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: address(addr), Err: err}
	}
	return nc, nil
}

func (s *Server) setNode(rank int, p *process) {
	s.mu.Lock()
	s.nodes[rank] = p
	s.mu.Unlock()
	s.changes.changed()
}

// alive lists the nodes that run.
func (s *Server) alive() (all []*process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.nodes {
		if p != nil {
			all = append(all, p)
		}
	}
	return all
}

// serving lists the nodes that are active: one, but for a partition.
func (s *Server) serving() []*process {
	return slices.DeleteFunc(s.alive(), func(p *process) bool { return !p.active() })
}

// patience is how long the server waits for itself. Nothing takes a tenth of it
// on a machine that is not overloaded.
const patience = 30 * time.Second

// await waits until done says so, which is asked after each change.
func (s *Server) await(done func() bool) bool {
	late := time.NewTimer(patience)
	defer late.Stop()
	for {
		changed := s.changes.wait()
		if done() {
			return true
		}
		select {
		case <-changed:
		case <-late.C:
			return false
		}
	}
}

// fail ends the test, or panics where there is none.
func (s *Server) fail(format string, args ...any) {
	text := "holdfasttest: " + fmt.Sprintf(format, args...)
	if s.t == nil {
		panic(text)
	}
	s.t.Helper()
	s.t.Fatal(text)
}
