package ws

import (
	"slices"
	"sync"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/fatal"
)

// maxBatch limits the commands run per acquisition of the node's mutex, and the messages per
// network write.
const maxBatch = 128

// commandBatch holds commands that are parsed but not yet run. It needs a mutex because the writer
// also reads from the connection, during the closing handshake, and for claimAfterDelay.
type commandBatch struct {
	mu       sync.Mutex
	commands []locks.Command
}

// addToBatch queues a command for runBatch. The first command opens the session.
func (c *socket) addToBatch(ref uint64, cmd locks.Command) {
	defer fatal.OnPanic()
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if c.sess == nil {
		c.sess = c.node.OpenFor(c.caller.Load(), c.lockOrigin(c.owner), c)
	}
	cmd.Ref = ref
	c.batch.commands = append(c.batch.commands, cmd)
}

// claimAfterDelay repeats an acquire whose grant the table has withheld because it may be late,
// unless the connection ends first. The table withdraws a grant that nobody claims.
func (c *socket) claimAfterDelay(ref uint64, cmd locks.Command) {
	cmd.Ref = ref
	time.AfterFunc(node.LateAcquireDelay, func() {
		c.batch.mu.Lock()
		if !c.sessionEnded && c.closeReason.Load() == nil {
			c.batch.commands = append(c.batch.commands, cmd)
		}
		c.batch.mu.Unlock()
		c.runBatch()
	})
}

// runBatch passes the queued commands to the node. The reader calls it before it blocks, and before
// anything that must be ordered after earlier requests.
func (c *socket) runBatch() {
	defer fatal.OnPanic()
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if len(c.batch.commands) > 0 {
		c.mu.Lock()
		c.out.awaitedReplies += len(c.batch.commands)
		c.mu.Unlock()
		c.sess.Do(c.batch.commands)
		c.batch.commands = slices.Delete(c.batch.commands, 0, len(c.batch.commands))
		c.Flush()
	}
}
