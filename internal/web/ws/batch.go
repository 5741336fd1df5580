package ws

import (
	"slices"
	"sync"

	"holdfast/internal/locks"
	"holdfast/internal/web/fatal"
)

// maxBatch bounds the commands under one hold of the node's mutex, and the messages in one write.
const maxBatch = 128

// batch holds the commands that were parsed and have not run yet. It needs a mutex because the
// writer also reads from the connection, during the closing handshake.
type batch struct {
	mu       sync.Mutex
	commands []locks.Command
}

// submit adds a command to the batch. The first one opens the session.
func (c *socket) submit(ref uint64, cmd locks.Command) {
	defer fatal.OnPanic()
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if c.sess == nil {
		c.sess = c.node.OpenFor(c.who.Load(), c.origin(c.owner), c)
	}
	cmd.Ref = ref
	c.batch.commands = append(c.batch.commands, cmd)
}

// runBatch sends the batch to the node. The reader calls it before it waits, and before
// anything that must come after the earlier requests.
func (c *socket) runBatch() {
	defer fatal.OnPanic()
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if len(c.batch.commands) > 0 {
		c.mu.Lock()
		c.out.due += len(c.batch.commands)
		c.mu.Unlock()
		c.sess.Do(c.batch.commands)
		c.batch.commands = slices.Delete(c.batch.commands, 0, len(c.batch.commands))
		c.Flush()
	}
}
