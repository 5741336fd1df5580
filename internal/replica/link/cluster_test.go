package link

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"holdfast/internal/replica"
)

// cluster runs real Machines over loopback sockets.
type cluster struct {
	tb        testing.TB
	members   []*member
	startedAt time.Time

	mu       sync.Mutex // guards timedOut and every member's machine and state
	changed  *sync.Cond // broadcast after each step
	timedOut bool
}

// member is one node of a cluster: a machine, a minimal state and a transport.
type member struct {
	cluster   *cluster
	rank      replica.Rank
	machine   *replica.Machine
	transport *Transport
	server    *http.Server
	stop      context.CancelFunc
	tasks     sync.WaitGroup

	// Guarded by the cluster's mutex.
	killed        bool
	state         checksumState
	offeredState  checksumState
	role          replica.Role
	roleReason    replica.Why
	roleChangedAt time.Time
	exitReason    string
}

// checksumState is a minimal replicated state: an event count and a running hash of the events.
type checksumState struct{ eventCount, sum uint64 }

func (s *checksumState) apply(run []byte) {
	for {
		e, rest, ok := replica.NextEvent(run)
		if !ok {
			return
		}
		run = rest
		if len(e) == 17 && e[0] == 's' { // a snapshot event
			s.eventCount, s.sum = binary.BigEndian.Uint64(e[1:]), binary.BigEndian.Uint64(e[9:])
			continue
		}
		h := fnv.New64a()
		fmt.Fprint(h, s.sum, string(e))
		s.eventCount, s.sum = s.eventCount+1, h.Sum64()
	}
}

func (s *checksumState) snapshot() []byte {
	e := binary.BigEndian.AppendUint64([]byte{'s'}, s.eventCount)
	return replica.AppendEvent(nil, binary.BigEndian.AppendUint64(e, s.sum))
}

// newCluster starts n nodes. configure adjusts each machine's default settings.
func newCluster(tb testing.TB, n int, configure func(*replica.Config)) *cluster {
	c := &cluster{tb: tb, startedAt: time.Now()}
	c.changed = sync.NewCond(&c.mu)
	var peers []Peer
	var listeners []net.Listener
	for i := range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			tb.Fatal(err)
		}
		listeners = append(listeners, ln)
		peers = append(peers, Peer{Name: fmt.Sprintf("n%d", i), URL: "http://" + ln.Addr().String()})
	}
	for i := range n {
		c.members = append(c.members, c.newMember(replica.Rank(i), peers, configure))
	}
	for i, x := range c.members {
		x.start(listeners[i])
	}
	tb.Cleanup(func() {
		for _, x := range c.members {
			x.kill()
		}
	})
	return c
}

func (c *cluster) newMember(r replica.Rank, peers []Peer, configure func(*replica.Config)) *member {
	cfg := replica.DefaultConfig()
	cfg.Rank, cfg.Incarnation, cfg.WallAtZero = r, replica.Incarnation(r)+1, c.startedAt.UnixMilli()
	for _, p := range peers {
		cfg.Names = append(cfg.Names, p.Name)
	}
	configure(&cfg)
	m, err := replica.New(cfg, 0)
	if err != nil {
		c.tb.Fatal(err)
	}
	tr, err := New(Config{Rank: r, Peers: peers, Secrets: func() []string { return []string{testSecret} }, Timeout: time.Second,
		Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		c.tb.Fatal(err)
	}
	return &member{cluster: c, rank: r, machine: m, transport: tr, server: &http.Server{Handler: tr}}
}

func (m *member) start(ln net.Listener) {
	ctx, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	m.tasks.Go(func() { m.server.Serve(ln) })
	m.tasks.Go(func() { m.transport.Run(ctx, m) })
	m.tasks.Go(func() {
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		for ctx.Err() == nil {
			m.Step(replica.Tick{})
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	})
}

// kill simulates kill -9: the listener closes and the peers' connections are reset.
func (m *member) kill() {
	m.cluster.mu.Lock()
	if m.killed {
		m.cluster.mu.Unlock()
		return
	}
	m.killed = true
	m.cluster.mu.Unlock()
	m.server.Close()
	m.transport.mu.Lock()
	for _, c := range m.transport.links {
		c.raw.(*net.TCPConn).SetLinger(0)
		c.raw.Close()
	}
	m.transport.mu.Unlock()
	m.stop()
	m.tasks.Wait()
}

// Step implements Owner.
func (m *member) Step(in replica.Input) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if !m.killed {
		m.feed(in)
	}
	m.cluster.changed.Broadcast()
}

func (m *member) feed(in replica.Input) {
	var act replica.Actions
	m.machine.Step(replica.Time(time.Since(m.cluster.startedAt)), in, &act)
	for _, a := range act.List {
		if !m.transport.Push(a) {
			m.execute(a)
		}
	}
}

func (m *member) execute(a replica.Action) {
	switch a := a.(type) {
	case replica.BecomeActive:
		m.beginEpoch(a.PeerToken, a.Gap)
	case replica.NewEpoch:
		m.beginEpoch(a.PeerToken, a.Gap)
	case replica.Apply:
		m.state.apply(a.Run)
	case replica.TakeSnapshot:
		m.feed(replica.SnapshotChunk{Link: a.Link, Run: m.state.snapshot()})
	case replica.StashOffer:
		m.offeredState.apply(a.Run)
	case replica.AdoptOffer:
		m.state, m.offeredState = m.offeredState, checksumState{}
	case replica.MergeOffer:
		m.feed(replica.OfferMerged(a))
	case replica.HashState:
		m.feed(replica.StateHash{For: a.For, Hash: m.state.sum})
	case replica.RoleChanged:
		m.role, m.roleReason, m.roleChangedAt = a.To, a.Why, time.Now()
	case replica.Exit:
		m.exitReason = a.Why
	}
}

func (m *member) beginEpoch(heard, gap replica.Token) {
	n := (uint64(heard)+uint64(gap))>>3 + 1
	epoch := replica.Epoch(n<<3 | uint64(m.rank))
	run := replica.AppendEvent(nil, fmt.Appendf(nil, "epoch %d", epoch))
	m.state.apply(run)
	m.feed(replica.Activated{Epoch: epoch, Run: run})
}

// commitEvent adds an event of size bytes to the active node's state.
func (m *member) commitEvent(size int) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	run := replica.AppendEvent(nil, make([]byte, size))
	m.state.apply(run)
	m.feed(replica.Events{Run: run, Count: 1, Highest: m.machine.Status().Highest})
	m.cluster.changed.Broadcast()
}

// waitFor waits until cond is true, checking after every step. It fails the test after 30 seconds.
func (c *cluster) waitFor(what string, cond func() bool) {
	c.tb.Helper()
	guard := time.AfterFunc(30*time.Second, func() {
		c.mu.Lock()
		c.timedOut = true
		c.mu.Unlock()
		c.changed.Broadcast()
	})
	defer guard.Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	for !cond() {
		if c.timedOut {
			for _, x := range c.members {
				c.tb.Logf("n%d: %v because of %v, state %+v, %+v", x.rank, x.role, x.roleReason, x.state, x.machine.Status())
			}
			c.tb.Fatalf("not %s", what)
		}
		c.changed.Wait()
	}
}

// waitForSync waits until all running members are in sync with the given active node, with one link
// per pair.
func (c *cluster) waitForSync(active int) {
	c.tb.Helper()
	c.waitFor("all in step", func() bool {
		living := 0
		for _, x := range c.members {
			if !x.killed {
				living++
			}
		}
		for i, x := range c.members {
			want := replica.Standby
			if i == active {
				want = replica.Active
			}
			if !x.killed && (x.role != want || x.state != c.members[active].state || !x.machine.Status().Synced || x.linkCount() != living-1) {
				return false
			}
		}
		return true
	})
}

func (m *member) linkCount() int {
	m.transport.mu.Lock()
	defer m.transport.mu.Unlock()
	return len(m.transport.links)
}

// disableTimeouts makes the timeouts so long that only broken links and refused dials can reveal a
// failure.
func disableTimeouts(c *replica.Config) { c.FailureTimeout, c.StartGrace = time.Hour, 2*time.Hour }

// A cluster elects its first node, replicates, and fails over as soon as that process dies, without
// any timeout.
func TestFailover(t *testing.T) {
	for _, n := range []int{2, 3, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := newCluster(t, n, disableTimeouts)
			c.waitForSync(0)
			for range 100 {
				c.members[0].commitEvent(1000)
			}
			c.members[0].commitEvent(1 << 20) // large enough to be fragmented
			c.waitForSync(0)
			for active := range n - 1 {
				c.members[active].kill()
				c.waitForSync(active + 1)
				if x := c.members[active+1]; x.roleReason != replica.WhyFailover {
					t.Errorf("n%d is active because of %v", active+1, x.roleReason)
				}
				c.members[active+1].commitEvent(10)
				c.waitForSync(active + 1)
			}
			for _, x := range c.members {
				if x.exitReason != "" {
					t.Errorf("n%d: exit: %s", x.rank, x.exitReason)
				}
			}
			if got := c.members[n-1].state.eventCount; got != uint64(2*n-1+101) {
				t.Errorf("%d events, want %d", got, 2*n-1+101)
			}
		})
	}
}

// BenchmarkFailover measures the time from killing the active node to promoting the next, with
// default settings.
func BenchmarkFailover(b *testing.B) {
	var sum, worst time.Duration
	for b.Loop() {
		c := newCluster(b, 3, func(*replica.Config) {})
		c.waitForSync(0)
		killed := time.Now()
		c.members[0].kill()
		c.waitForSync(1)
		took := c.members[1].roleChangedAt.Sub(killed)
		sum, worst = sum+took, max(worst, took)
		for _, x := range c.members {
			x.kill()
		}
	}
	b.ReportMetric(float64(sum.Microseconds())/1000/float64(b.N), "ms/takeover")
	b.ReportMetric(float64(worst.Microseconds())/1000, "ms/worst")
}
