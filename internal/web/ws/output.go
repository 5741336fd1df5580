package ws

import (
	"bytes"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// outMessage is an unsent message. A table reply is encoded only when it is written, so that the
// remaining lease is current and encoding does not hold the node's mutex.
type outMessage struct {
	text      []byte // encoded JSON; if nil, result is encoded instead
	result    locks.Reply
	repliedAt locks.Time // when the node produced result
	deferred  bool       // the result of a queued acquire or a holders query; counts towards MaxPending, not OutputLimit

	// endOffset is the stream offset of the message's end, or 0 before it is written. It may be too
	// low but never too high: a grant that may have arrived must not be withdrawn.
	endOffset int64
}

// messageOverhead approximates the bytes of memory per outMessage, besides its text and key.
const messageOverhead = 256

// outputQueue holds a connection's unsent messages. It is guarded by socket.mu.
type outputQueue struct {
	queued         []outMessage
	writing        []outMessage // being written by the writer
	withheld       []outMessage // grants that are never sent, for cleanUp to withdraw
	spare          []outMessage // an empty slice for reuse as queued
	limitedBytes   int          // size of queued and writing, without deferred messages; subject to OutputLimit
	deferredCount  int          // deferred messages in queued and writing
	totalBytes     int          // size of queued and writing
	awaitedReplies int          // commands without a first reply from the node; Queued counts as one
}

// adjustTotals adds a message to the totals (sign 1) or subtracts it (sign -1).
func (o *outputQueue) adjustTotals(i *outMessage, sign int) {
	size := sign * (len(i.text) + len(i.result.Key) + len(i.result.MoreSlots) + len(i.result.Detail) + messageOverhead)
	o.totalBytes += size
	if i.deferred {
		o.deferredCount += sign
	} else {
		o.limitedBytes += size
	}
}

// Push implements node.Sink. It runs under the node's mutex.
func (c *socket) Push(r *locks.Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pending := c.pendingAcquires[r.Ref]
	deferred, claim := r.Op == locks.OpAcquire && pending.queued, pending.delayed
	if r.Op != 0 && !deferred {
		c.out.awaitedReplies--
	}
	switch {
	case r.Code == locks.Moved:
		if c.closeReason.Load() == nil {
			c.closeLocked(closeMoved)
			c.enqueueLocked(outMessage{result: locks.Reply{Code: locks.Moved}})
		}
	case r.Code == locks.Granted && c.closeReason.Load() == closeMoved: // the client may stop reading at "moved"
		c.out.withheld = append(c.out.withheld, outMessage{result: locks.Reply{Code: r.Code, Key: bytes.Clone(r.Key), Token: r.Token}})
	case r.Late:
		claim.withheld = true
		c.runLater(node.LateAcquireDelay, r.Ref, claim.command)
	case r.Code == locks.Queued:
		c.pendingAcquires[r.Ref] = pendingAcquire{queued: true}
		c.reportPositionLocked(r.Ref, r.Position)
		if claim != nil && claim.cancelID != 0 {
			c.runLater(0, claim.cancelID, locks.Command{Op: locks.OpCancel, Ref: r.Ref})
		}
	case r.Op == locks.OpCancel: // the reply carries the acquire's id, not the cancel's
		if claim != nil && claim.withheld && claim.cancelID == 0 {
			claim.cancelID = c.pendingCancels[0]
		} else {
			c.enqueueLocked(outMessage{text: reply.JSON(cancelResponse(c.pendingCancels[0], r))})
		}
		c.pendingCancels = c.pendingCancels[1:]
	case r.Op != 0 || !c.isLaggingLocked():
		i := outMessage{result: *r, repliedAt: c.node.Now(), deferred: deferred}
		i.result.Key = bytes.Clone(r.Key)
		c.enqueueLocked(i)
		if r.Op != locks.OpAcquire {
			return
		}
		delete(c.pendingAcquires, r.Ref)
		c.pendingAcquires = node.ShrinkMap(c.pendingAcquires, &c.pendingPeak)
		if claim != nil && claim.cancelID != 0 {
			c.enqueueLocked(outMessage{text: reply.JSON(cancelResponse(claim.cancelID, r))})
		}
	}
}

// Flush implements node.Sink by waking the writer.
func (c *socket) Flush() { trySignal(c.wakeWriter) }

func trySignal(slot chan struct{}) {
	select {
	case slot <- struct{}{}:
	default:
	}
}

// Report describes the client for the dashboard.
func (c *socket) Report() node.ClientReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return node.ClientReport{Software: c.client.Software, Pending: len(c.pendingAcquires), Buffered: c.out.limitedBytes}
}

// sendLocal queues a message that does not come from the node.
func (c *socket) sendLocal(body any) { c.sendMessage(outMessage{text: reply.JSON(body)}) }

func (c *socket) sendMessage(m outMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enqueueLocked(m)
	c.Flush()
}

func (c *socket) enqueueLocked(i outMessage) {
	c.out.queued = append(c.out.queued, i)
	c.out.adjustTotals(&i, 1)
	if c.out.limitedBytes > c.srv.cfg.OutputLimit {
		c.closeLocked(closeSlowClient)
	}
	c.outputMemory.Set(c.out.totalBytes)
}

// isLaggingLocked reports whether the output is half full. Advisory pushes are then dropped, so
// that they never get a slow client disconnected.
func (c *socket) isLaggingLocked() bool { return c.out.limitedBytes > c.srv.cfg.OutputLimit/2 }

// writeLoop is the writer goroutine. It sends queued messages, heartbeats and queue positions, and
// finally the close frame.
func (c *socket) writeLoop() {
	defer c.sendClose()
	beats := time.Tick(heartbeatInterval)
	positions := positionTimer{interval: minPositionInterval}
	for {
		reason := c.closeReason.Load()
		if (reason != nil && !reason.flushFirst) || !c.writeQueued() || reason != nil {
			return
		}
		select {
		case <-c.wakeWriter:
			if c.transport.hasPongs() && c.transport.flush() != nil {
				c.close(closeDisconnected)
			}
		case <-beats:
			c.sendHeartbeat()
		case <-positions.nextRound(c):
			positions.reportPositions(c)
		}
	}
}

// writeQueued writes all queued messages and reports whether the connection is still up.
func (c *socket) writeQueued() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for o := &c.out; len(o.queued) > 0; {
		taken := o.queued
		o.writing = taken
		o.queued = o.spare
		o.spare = nil
		for items := range slices.Chunk(taken, maxBatch) {
			c.mu.Unlock()
			err := c.writeMessages(items)
			c.mu.Lock()
			if err != nil {
				c.closeLocked(closeDisconnected)
				return false
			}
			for i := range items {
				o.adjustTotals(&items[i], -1)
			}
			o.writing = o.writing[len(items):]
			c.outputMemory.Set(o.totalBytes)
			trySignal(c.writeProgress)
			c.queries.Wrote()
		}
		o.writing = nil
		if len(taken) <= maxBatch {
			o.spare = slices.Delete(taken, 0, len(taken))
		}
	}
	return true
}

// writeMessages sends items in one network write.
func (c *socket) writeMessages(items []outMessage) error {
	const minHeaderBytes = 2
	text, now := make([]byte, 0, 256), c.node.Now()
	for i := range items {
		text = c.appendMessage(text[:0], &items[i], now)
		items[i].endOffset = c.transport.acceptedBytes.Load() + minHeaderBytes + int64(len(text))
		if err := c.bufferMessage(text); err != nil {
			return err
		}
	}
	return c.transport.flush()
}
