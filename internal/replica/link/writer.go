package link

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
)

// maxPullBytes is how many bytes of events one pull requests. That keeps pulls infrequent,
// and limits what the owner copies under its mutex.
const maxPullBytes = 128 << 10

// snapshotPace is the minimum time between snapshot chunks. Building and sending one delays clients
// by a third of a millisecond. Sent back to back, chunks raise p99 latency 2.2-fold; with this
// pause, 1.1-fold (measured with bench/sync.sh).
const snapshotPace = time.Millisecond

// The first byte of a WebSocket message identifies its lane.
const (
	controlFragment = 1
	bulkFragment    = 2
)

// writeLoop writes pending control data before each bulk fragment, and pulls more bulk data once
// all is written. It closes the socket when it returns.
func (c *conn) writeLoop() {
	defer close(c.writerDone)
	defer c.raw.Close()
	var bulk []byte // unsent bulk data, after one reserved byte; see laneBuffer
	var pace pacer
	for {
		if c.flow.takeProbe() && !c.removed.Load() {
			c.owner.Step(replica.Probe{Link: c.id})
		}
		w := c.outbox.nextTask(len(bulk) <= 1, pace.isDue())
		if w.bulk != nil {
			bulk = w.bulk
			pace.scheduleAfter(&w, c.transport.cfg.Pace)
		}
		var err error
		switch {
		case w.failed:
			return
		case w.control != nil:
			err = c.writeControl(&w)
		case len(bulk) > 1 && c.admitFragment(bulk, w.deadline):
			bulk, err = c.writeFragment(bulkFragment, bulk, w.deadline)
		case w.closing:
			c.closeGracefully(w.closeReason, w.deadline)
			return
		case w.pull:
			c.owner.Step(replica.Pull{Link: c.id, Max: maxPullBytes})
			c.outbox.afterPull()
		default:
			pace.wait(c.outbox.wake)
		}
		if err != nil {
			c.outbox.fail(err)
			return
		}
	}
}

// pacer delays the next bulk message after one that drained the owner's log. Under load this
// batches events and cuts the system calls on both sides to a tenth. There is no delay after an
// idle period, during a backlog, or in ack mode once the peer has acknowledged everything, where a
// single client would otherwise wait on every request. It also spaces out snapshot chunks.
type pacer struct {
	notBefore time.Time // earliest time for the next message; zero means now
	timer     *time.Timer
}

// scheduleAfter sets the time of the message that follows the bulk data of w.
func (p *pacer) scheduleAfter(w *writerTask, pace time.Duration) {
	switch {
	case w.pauseAfterBulk:
		p.delayNext(snapshotPace)
	case w.noBulkPending:
		p.delayNext(pace)
	default:
		p.notBefore = time.Time{}
	}
}

// delayNext holds back the next message for the given time.
func (p *pacer) delayNext(pause time.Duration) {
	if pause > 0 {
		p.notBefore = time.Now().Add(pause)
	}
}

// isDue reports whether the next message may be sent.
func (p *pacer) isDue() bool {
	if !p.notBefore.IsZero() && time.Until(p.notBefore) <= 0 {
		p.notBefore = time.Time{}
	}
	return p.notBefore.IsZero()
}

// wait blocks until wake is signaled or the delay expires.
func (p *pacer) wait(wake <-chan struct{}) {
	if p.notBefore.IsZero() {
		<-wake
		return
	}
	if left := time.Until(p.notBefore); p.timer == nil {
		p.timer = time.NewTimer(left)
	} else {
		p.timer.Reset(left)
	}
	select {
	case <-wake:
	case <-p.timer.C:
	}
}

// admitFragment reports whether the next fragment of bulk may be written. A link with a deadline is
// closing: it gets no more echoes, and has no heartbeats to delay.
func (c *conn) admitFragment(bulk []byte, deadline time.Time) bool {
	return !deadline.IsZero() || c.flow.admit(bulkTraffic, min(len(bulk)-1, sentFragmentBytes)) == nil
}

func (c *conn) writeControl(w *writerTask) (err error) {
	if w.nonce != 0 {
		c.flow.markHeartbeat(w.nonce, time.Now())
	}
	for control := w.control; len(control) > 1 && err == nil; {
		control, err = c.writeFragment(controlFragment, control, w.deadline)
	}
	return err
}

// writeFragment writes the next fragment of a lane's data as one WebSocket message, by the deadline
// or, if that is zero, within Config.Timeout. It returns the rest, which again starts with a
// reserved byte.
func (c *conn) writeFragment(kind byte, taken []byte, deadline time.Time) (left []byte, err error) {
	if deadline.IsZero() {
		deadline = time.Now().Add(c.timeout)
	}
	n := min(len(taken)-1, sentFragmentBytes)
	taken[0] = kind
	c.raw.SetWriteDeadline(deadline)
	c.buffered.startBuffering()
	err = c.ws.Write(context.Background(), websocket.MessageBinary, taken[:1+n])
	if failed := c.buffered.flush(); err == nil {
		err = failed
	}
	if err != nil {
		return nil, fmt.Errorf("write: %w", err)
	}
	return taken[n:], nil
}

// closeGracefully sends a close frame with the reason and waits for the peer's. Closing the socket
// with unread data would make the kernel reset the connection, which could discard the last
// messages.
func (c *conn) closeGracefully(reason string, deadline time.Time) {
	c.raw.SetDeadline(deadline)
	c.ws.Close(websocket.StatusNormalClosure, truncateCloseReason(reason))
}

// truncateCloseReason shortens text to fit in a close frame.
func truncateCloseReason(text string) string {
	const limit = 123
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "")
	}
	return text
}
