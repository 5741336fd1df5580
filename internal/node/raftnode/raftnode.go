// Package raftnode plugs the Raft engine into a node. It is a package of its own so
// that the node, and with it client/holdfasttest, needs only the standard library.
package raftnode

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
)

// Writes delivers a node's writes to its Raft log. The next one is sent only after the node has
// received quorum.Persisted for the previous one.
type Writes <-chan *quorum.Persist

// New returns the value for one node's Cluster.Raft. The node's clock must continue
// that of cfg.Stored, or begin at quorum.ClockStart. New sets cfg.Save.
func New(cfg quorum.Config) (*node.Raft, Writes) {
	writes := make(chan *quorum.Persist, 1)
	cfg.Save = func(p *quorum.Persist) { writes <- p }
	start := func(own replica.Config, state replica.State, now replica.Time) (node.Engine, error) {
		engine, err := quorum.New(own, cfg, state, now)
		cfg.Stored = quorum.Stored{} // the engine owns the entries now
		return engine, err
	}
	return &node.Raft{Start: start}, writes
}

// Run passes the writes to save, outside the node's mutex, until ctx ends. It calls saveClock regularly
// on another goroutine, so that no write waits for it, and at the end. The engine does not learn of that,
// so a quiet node keeps serving while its disk pauses.
func (w Writes) Run(ctx context.Context, n *node.Node, save func(*quorum.Persist) error, saveClock func()) {
	var clockWriter sync.WaitGroup
	clockWriter.Go(func() { callRegularly(ctx, saveClock) })
	for {
		select {
		case write := <-w:
			n.Step(quorum.Persisted{Err: save(write)})
		case <-ctx.Done():
			clockWriter.Wait()
			saveClock()
			return
		}
	}
}

func callRegularly(ctx context.Context, saveClock func()) {
	for {
		select {
		case <-time.After(node.ClockStoreInterval):
			saveClock()
		case <-ctx.Done():
			return
		}
	}
}
