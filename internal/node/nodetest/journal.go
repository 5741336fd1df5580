// Package nodetest provides a fake journal for tests of the transports.
package nodetest

import (
	"sync"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// Gate is a fake journal whose entries become durable only when Open is called. A node with it as
// Config.Journal, and with JournalFirst, holds its replies back as if it were waiting for a
// standby's acknowledgement.
type Gate struct {
	mu           sync.Mutex
	lastAppended replica.Position
}

// Open releases the replies to everything that n has decided so far.
func (g *Gate) Open(n *node.Node) {
	g.mu.Lock()
	at := g.lastAppended
	g.mu.Unlock()
	n.OnDurable(at)
}

// Append records the entry's position and discards its contents.
func (g *Gate) Append(_ replica.Time, at replica.Position, _, _ []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastAppended = at
}

// Replay replays nothing: the journal starts empty.
func (g *Gate) Replay(func(replica.Time, replica.Position, []byte) error) error { return nil }

// AppendChunk does nothing: Gate never requests a snapshot.
func (g *Gate) AppendChunk(replica.Time, replica.Position, []byte, []byte, bool, bool) {}

// Invalidate does nothing.
func (g *Gate) Invalidate() {}

// SetLastNode does nothing.
func (g *Gate) SetLastNode(bool) {}

// SetAwaitsStandby does nothing.
func (g *Gate) SetAwaitsStandby(bool) {}

// SlowestCall reports a fast disk.
func (g *Gate) SlowestCall() time.Duration { return 0 }
