package native

import (
	"io"

	"holdfast/wire"
)

// maxInlineWrites limits the writes in one Flush. The caller may be another connection's reader,
// which must not be held up by a connection that keeps getting new replies.
const maxInlineWrites = 8

// Flush writes buffered output without blocking. If the socket is full, it starts a goroutine to
// write the rest.
func (c *conn) Flush() {
	c.mu.Lock()
	c.updateOutputUsage()
	if c.out.hasWriter || c.out.closed || c.out.failed || !c.fillOutput() {
		c.mu.Unlock()
		return
	}
	c.out.hasWriter = true
	canWriteInline := c.raw != nil || c.tlsWriter != nil
	if canWriteInline && c.writeInline() {
		c.out.endWriting()
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	go c.drain()
}

// writeInline does non-blocking writes, and reports whether it finished: everything is written, or
// a write failed. The caller holds c.mu, which is released during each write.
func (c *conn) writeInline() bool {
	for range maxInlineWrites {
		b := c.out.beginWrite()
		c.mu.Unlock()
		n, err := c.writeNonBlocking(b)
		full := n < len(b.writing) || c.tlsWriter.Buffered() > 0
		c.mu.Lock()
		if !c.recordWrite(n, err) {
			return true
		}
		if full {
			return false
		}
		if !c.fillOutput() {
			return true
		}
	}
	return false
}

func (c *conn) writeNonBlocking(b *buffer) (int, error) {
	if c.tlsWriter != nil {
		return c.tlsWriter.WriteNow(b.writing)
	}
	if err := c.raw.Write(c.tryWrite); err != nil {
		return 0, err
	}
	return b.n, b.err
}

// drain does blocking writes until the output is empty, a write fails, or the reader wants to
// become the writer. The reader waits for it in becomeFinalWriter.
func (c *conn) drain() {
	var err error
	if c.tlsWriter.Buffered() > 0 {
		_, err = c.tlsWriter.Write(nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.out.endWriting()
	if !c.recordResult(err) {
		return
	}
	for c.out.writerDone == nil && c.fillOutput() {
		if !c.writeBlocking() {
			return
		}
	}
}

// writeBlocking writes the head buffer, blocking until the write deadline at most. The caller is
// the writer and holds c.mu, which is released during the write.
func (c *conn) writeBlocking() bool {
	b := c.out.beginWrite()
	c.mu.Unlock()
	n, err := c.blockingWriter().Write(b.writing)
	c.mu.Lock()
	return c.recordWrite(n, err)
}

func (c *conn) blockingWriter() io.Writer {
	if c.tlsWriter != nil {
		return c.tlsWriter
	}
	return c.nc
}

// recordWrite accounts for a write and reports whether it succeeded. The caller holds c.mu.
func (c *conn) recordWrite(n int, err error) bool {
	c.out.advance(n)
	c.queries.Wrote()
	return c.recordResult(err)
}

// recordResult is recordWrite for a write that took nothing from the output.
func (c *conn) recordResult(err error) bool {
	c.updateOutputUsage()
	if err != nil {
		c.out.failed = true
		c.interrupt(writeFailed)
	}
	return err == nil
}

// heldReplyBytes estimates the memory of one reply in the reorder buffer.
const heldReplyBytes = 160

// updateOutputUsage counts all unread replies and deferred requests toward the node's buffer limit.
// The caller holds c.mu.
func (c *conn) updateOutputUsage() { c.outputUsage.Set(c.usedBytes()) }

func (c *conn) usedBytes() int {
	bytes := c.out.size + c.tlsWriter.Buffered() + len(c.challenge.deferred)
	if c.pending != nil {
		bytes += len(c.pending.reorder.replies) * heldReplyBytes
	}
	return bytes
}

// fillOutput encodes held replies that are ready, and reports whether there is anything to write.
func (c *conn) fillOutput() bool {
	c.encodeReadyReplies()
	return c.out.head != nil && c.out.head != c.out.pausedAt
}

// encodeReadyReplies moves ready replies from the reorder buffer to the output, as long as the
// output fits in one buffer. They are thus encoded only as fast as the socket accepts them, and
// usually share a write with other replies.
func (c *conn) encodeReadyReplies() {
	if c.pending == nil || len(c.pending.reorder.readyQueues) == 0 || c.out.head != c.out.tail {
		return
	}
	c.pending.reorder.sendReady(func(r *wire.Reply) bool {
		c.fillRedirect(r) // the active node may have changed while the reply was held
		return c.out.addIfRoom(r, uncounted)
	})
}

// encodeAllReadyReplies moves all ready replies to the output, regardless of its size. It is needed
// before a grant with a request id for a key that was just granted in ordered mode: a key's grants
// must be sent in the order of its acquires.
func (c *conn) encodeAllReadyReplies() {
	c.pending.reorder.sendReady(func(r *wire.Reply) bool {
		c.fillRedirect(r)
		c.out.add(r, countAsPending)
		return true
	})
}

// becomeFinalWriter waits for the current writer to finish, and makes the caller the writer
// permanently.
func (c *conn) becomeFinalWriter() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.closed = true
	if c.out.hasWriter {
		done := make(chan struct{})
		c.out.writerDone = done
		c.mu.Unlock()
		<-done
		c.mu.Lock()
	}
	c.out.hasWriter = true
}

// writeRemaining writes all remaining output, unless a write fails or times out.
func (c *conn) writeRemaining() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.out.failed && c.fillOutput() {
		c.writeBlocking()
	}
}
