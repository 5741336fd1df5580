package holdfasttest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/native"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// process is one run of a node, from its start to its crash.
type process struct {
	// Immutable after construction.
	s    *Server
	rank int
	node *node.Node

	stopNode, stopPort func() // each waits for its goroutine

	earlyInputs []replica.Input // inputs from before addNode; guarded by network.mu
}

// Nodes detect a crash by its broken connections, not by a timeout. These intervals are long so
// that a busy machine is not mistaken for a dead node.
const (
	heartbeat      = time.Second
	failureTimeout = 10 * time.Second
)

func nodeName(rank int) string { return fmt.Sprintf("n%d", rank+1) }

// startNode starts the node of that rank with an empty table.
func (s *Server) startNode(rank int) error {
	p := &process{s: s, rank: rank}
	m := replica.DefaultConfig()
	m.Rank = replica.Rank(rank)
	for i := range s.proxies {
		m.Names = append(m.Names, nodeName(i))
	}
	m.Heartbeat = heartbeat
	m.FailureTimeout = failureTimeout
	m.StartGrace = 2 * failureTimeout
	m.Preempt = false // no failback unless the test asks for a switchover
	m.Ack = true      // answered requests survive any crash, so tests do not depend on timing
	m.LogBytes = 1 << 20
	cfg := node.Config{
		Name: nodeName(rank), Version: "v0.1.0", Native: s.proxies[rank].addr,
		Table: locks.DefaultConfig(), Clock: s.clock.forNode(),
		Cluster: &node.Cluster{Machine: m}, Log: slog.New(logNotifier{&s.changes}),
		Observe: func(replica.Position, []locks.Event) { s.changes.notify() },
	}
	if s.raft != nil {
		s.raft(&cfg, func(in replica.Input) { s.network.enqueue(p, in) })
	}
	var err error
	if p.node, err = node.New(cfg); err != nil {
		return err
	}
	p.node.Connect(p)
	ln, port := newListener(s.proxies[rank].addr), native.New(native.DefaultConfig(p.node))
	p.stopNode = runInBackground(func(ctx context.Context) { _ = p.node.Run(ctx) })
	p.stopPort = runInBackground(func(ctx context.Context) { _ = port.Serve(ctx, ln) })
	s.setNode(rank, p)
	s.network.addNode(p)
	s.proxies[rank].setBackend(ln)
	return nil
}

// runInBackground runs f until stop is called. stop waits for f to return.
func runInBackground(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Push passes the node's link actions to the in-memory network.
func (p *process) Push(a replica.Action) bool { return p.s.network.handleAction(p, a) }

// crash stops the process abruptly. It leaves the network first, so that its peers see nothing of
// what it does while stopping.
func (p *process) crash() {
	p.s.setNode(p.rank, nil)
	p.s.network.removeNode(p)
	p.s.proxies[p.rank].crash()
	p.stopNode()
	p.stopPort()
}

func (p *process) isActive() bool { return p.node.Active().Here }

// logNotifier is a log handler that discards records and signals a change for each, because a node
// logs whenever its role or state changes.
type logNotifier struct{ changes *signal }

func (l logNotifier) Enabled(_ context.Context, at slog.Level) bool { return at >= slog.LevelInfo }
func (l logNotifier) WithAttrs([]slog.Attr) slog.Handler            { return l }
func (l logNotifier) WithGroup(string) slog.Handler                 { return l }

func (l logNotifier) Handle(context.Context, slog.Record) error {
	l.changes.notify()
	return nil
}
