package ws

import (
	"time"

	"holdfast/internal/web/reply"
)

const (
	// maxPositionLookups limits the queue positions looked up per acquisition of the node's mutex.
	// With more waiters, each round takes a random sample.
	maxPositionLookups = 256
	// The interval between rounds doubles while no position changes.
	minPositionInterval = 250 * time.Millisecond
	maxPositionInterval = 2 * time.Second
)

// positionTimer schedules the "position" pushes, which report queue positions. Only the writer uses
// it.
type positionTimer struct {
	timer    <-chan time.Time // nil while no round is scheduled
	interval time.Duration
}

// nextRound schedules a round if acquires are pending, and returns the channel that fires for it.
func (p *positionTimer) nextRound(c *socket) <-chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.timer == nil && len(c.pendingAcquires) > 0 {
		p.timer = time.After(p.interval)
	}
	return p.timer
}

// reportPositions pushes the queue positions that have changed.
func (p *positionTimer) reportPositions(c *socket) {
	p.timer, p.interval = nil, min(2*p.interval, maxPositionInterval)
	ids := c.queuedIDs()
	if len(ids) == 0 { // also, c.sess may still be nil
		p.interval = minPositionInterval
		return
	}
	positions := c.sess.QueuePositions(ids, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, id := range ids {
		if c.reportPositionLocked(id, positions[i]) {
			p.interval = minPositionInterval
		}
	}
}

func (c *socket) queuedIDs() (ids []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, w := range c.pendingAcquires {
		if len(ids) == maxPositionLookups {
			break
		}
		if w.queued {
			ids = append(ids, id)
		}
	}
	return ids
}

// reportPositionLocked queues a position push if the acquire is still queued, its position has
// changed, and the client is not lagging. It reports whether it did.
func (c *socket) reportPositionLocked(id uint64, position uint32) bool {
	if w := c.pendingAcquires[id]; !w.queued || position == 0 || position == w.position || c.isLaggingLocked() {
		return false
	}
	c.pendingAcquires[id] = pendingAcquire{queued: true, position: position}
	c.enqueueLocked(outMessage{text: reply.JSON(positionPush{"position", id, position})})
	return true
}
