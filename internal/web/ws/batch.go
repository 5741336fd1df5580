package ws

import (
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/fatal"
)

// maxBatch limits the commands run per acquisition of the node's mutex, and the messages per
// network write.
const maxBatch = 128

// commandBatch holds commands that are parsed but not yet run. It needs a mutex because the writer
// also reads from the connection, during the closing handshake, and for runLater.
type commandBatch struct {
	mu       channelMutex
	commands []locks.Command
}

// channelMutex is a mutex that may be held during a wait for the node. A goroutine that waits for a
// sync.Mutex would stop the virtual clock of a test. Its capacity is 1.
type channelMutex chan struct{}

func (m channelMutex) Lock()   { m <- struct{}{} }
func (m channelMutex) Unlock() { <-m }

// addToBatch queues a command for runBatch. The first command opens the session.
func (c *socket) addToBatch(id uint64, cmd locks.Command) {
	defer fatal.OnPanic()
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if c.sess == nil {
		c.sess = c.node.OpenFor(c.caller.Load(), c.lockOrigin(c.owner), c)
	}
	c.addToBatchLocked(id, cmd)
}

// addToBatchLocked requires batch.mu. A cancel comes with its target as cmd.Ref, and keeps that.
func (c *socket) addToBatchLocked(id uint64, cmd locks.Command) {
	if cmd.Op == locks.OpCancel {
		c.mu.Lock()
		c.pendingCancels = append(c.pendingCancels, id)
		c.mu.Unlock()
	} else {
		cmd.Ref = id
	}
	c.batch.commands = append(c.batch.commands, cmd)
}

// runLater runs a command after a delay, unless the connection ends first.
func (c *socket) runLater(delay time.Duration, id uint64, cmd locks.Command) {
	time.AfterFunc(delay, func() {
		c.batch.mu.Lock()
		if !c.sessionEnded && c.closeReason.Load() == nil {
			c.addToBatchLocked(id, cmd)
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
