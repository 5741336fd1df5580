package link

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
)

// pullBytes is how many bytes of events one pull asks for: two pieces, so that
// the owner is not asked for every few events and copies no more than that
// under its mutex.
const pullBytes = 2 * pieceBytes

// snapshotPace is the least time between two pieces of a snapshot. To take and send one keeps
// those who are served waiting for a third of a millisecond; one after the other, as fast as the peer
// takes them, doubled the p99 latency (tools/sync.sh, apart: 2.2 times the undisturbed, so 1.1 times).
const snapshotPace = time.Millisecond

// The byte that a WebSocket message begins with.
const (
	controlPiece = 1
	bulkPiece    = 2
)

// send is the link's sender: control first, then a piece of bulk, and so on;
// more bulk is pulled when all is gone. It ends with the link, or by ending it.
func (c *conn) send() {
	defer close(c.sent)
	defer c.raw.Close()
	var bulk []byte // of what was taken, after a byte that is free: see lane
	var pace pace
	for {
		w := c.out.take(len(bulk) <= 1, pace.due())
		var err error
		switch {
		case w.dead:
			return
		case w.control != nil:
			err = c.writeAll(w.control, w.by)
		case w.bulk != nil || len(bulk) > 1:
			if w.bulk != nil {
				bulk = w.bulk
				switch {
				case w.rest:
					pace.sent(snapshotPace)
				case w.drained:
					pace.sent(c.t.cfg.Pace)
				default:
					pace.next = time.Time{}
				}
			}
			bulk, err = c.writePiece(bulkPiece, bulk, w.by)
		case w.closing:
			c.farewell(w.why, w.by)
			return
		case w.pull:
			c.owner.Step(replica.Pull{Link: c.id, Max: pullBytes})
			c.out.pulled()
		default:
			pace.wait(c.out.wake)
		}
		if err != nil {
			c.out.fail(err)
			return
		}
	}
}

// pace spaces out bulk messages after which nothing is left to send: under load
// the events of a moment then travel together, for a tenth of the system calls on
// both sides. What comes after a pause goes at once, and so does what is behind, and
// with ack what comes once the peer has acknowledged all before it: a client alone
// would wait for the pause each time. The pieces of a snapshot are spaced out as well.
type pace struct {
	next  time.Time // not before; zero: at once
	timer *time.Timer
}

// sent notes that a message was taken which the next one must not follow sooner.
func (p *pace) sent(pause time.Duration) {
	if pause > 0 {
		p.next = time.Now().Add(pause)
	}
}

// due says whether the next one may be taken.
func (p *pace) due() bool {
	if p.next.IsZero() {
		return true
	}
	left := time.Until(p.next)
	if left <= 0 {
		p.next = time.Time{}
		return true
	}
	if p.timer == nil {
		p.timer = time.NewTimer(left)
	} else {
		p.timer.Reset(left)
	}
	return false
}

// wait waits for something to do, or until the next message may be taken.
func (p *pace) wait(wake <-chan struct{}) {
	if p.next.IsZero() {
		<-wake
		return
	}
	select {
	case <-wake:
	case <-p.timer.C:
	}
}

func (c *conn) writeAll(control []byte, by time.Time) (err error) {
	for len(control) > 1 && err == nil {
		control, err = c.writePiece(controlPiece, control, by)
	}
	return err
}

// writePiece writes the first piece of what was taken from a lane, as one
// WebSocket message, within Config.Timeout; a link that closes does not get new
// time for each. It returns what is left, after a free byte again.
func (c *conn) writePiece(kind byte, taken []byte, by time.Time) (left []byte, err error) {
	if by.IsZero() {
		by = time.Now().Add(c.timeout)
	}
	n := min(len(taken)-1, pieceBytes)
	taken[0] = kind
	c.raw.SetWriteDeadline(by)
	c.wire.hold()
	err = c.ws.Write(context.Background(), websocket.MessageBinary, taken[:1+n])
	if failed := c.wire.flush(); err == nil {
		err = failed
	}
	if err != nil {
		return nil, fmt.Errorf("write: %w", err)
	}
	return taken[n:], nil
}

// farewell tells the peer why the link ends, and waits for its goodbye: were
// the socket closed with something of the peer's unread, the kernel would reset
// it and might take back what was said last.
func (c *conn) farewell(why string, by time.Time) {
	c.raw.SetDeadline(by)
	c.ws.Close(websocket.StatusNormalClosure, reason(why))
}

// reason cuts a text to what a close frame holds.
func reason(text string) string {
	const most = 123
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "")
	}
	return text
}
