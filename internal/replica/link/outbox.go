package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/internal/replica"
)

// maxQueuedControlBytes limits unsent control data. It holds thousands of heartbeats, several
// minutes' worth.
const maxQueuedControlBytes = 256 << 10

// maxQueuedBulkBytes limits the bulk data that may already be queued when another message, of any
// size, is added. A pull yields at most two messages, events and a snapshot chunk, and the next
// pull waits until both are written.
const maxQueuedBulkBytes = 1 << 20

var errControlFull = errors.New("the peer does not take the control messages that wait for it")

// outbox queues a link's outgoing messages. Producers never block, and writeLoop is the only
// consumer.
type outbox struct {
	wake chan struct{} // capacity 1; wakes writeLoop

	mu             sync.Mutex // guards what follows
	control        laneBuffer
	bulk           laneBuffer
	nonce          uint64    // of the last heartbeat in control.filling; 0 if it has none
	noBulkPending  bool      // Send.Drained of the last bulk message
	pauseAfterBulk bool      // Send.Throttle of the last bulk message
	allAcked       bool      // the peer has acknowledged all bulk data sent so far
	pullPending    bool      // the owner may have bulk data to pull
	closing        bool      // accept nothing more; flush the queues, then send a close frame
	closeDeadline  time.Time // if closing, the deadline for the remaining writes
	closeReason    string    // sent in the close frame
	err            error     // why the link failed; once set, nothing more is sent
}

// laneBuffer double-buffers one lane's length-prefixed messages: producers append to filling while
// writeLoop writes sending. The first byte of each buffer is reserved for the first fragment's lane
// byte. Each later fragment uses the last byte of the one before it, so no fragment is copied.
type laneBuffer struct{ filling, sending []byte }

// take returns the queued data, and reuses the buffer that it returned last.
func (l *laneBuffer) take() []byte {
	l.sending = resetBuffer(l.sending)
	if len(l.filling) == 0 {
		return nil
	}
	l.filling, l.sending = l.sending, l.filling
	return l.sending
}

func newOutbox() outbox { return outbox{wake: make(chan struct{}, 1)} }

func (o *outbox) wakeWriter() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// enqueue queues a message. Exceeding a limit fails the link.
func (o *outbox) enqueue(a replica.Send) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closing || o.err != nil {
		return
	}
	l, limit := &o.control, maxControlBytes
	if a.Lane == replica.Bulk {
		l = &o.bulk
		limit = maxBulkBytes
		o.noBulkPending = a.Drained
		o.pauseAfterBulk = a.Throttle
	}
	if h, ok := a.Msg.(*replica.Heartbeat); ok {
		o.nonce = h.Nonce
	}
	if len(l.filling) == 0 {
		l.filling = append(l.filling, 0)
	}
	start := len(l.filling)
	l.filling = append(l.filling, make([]byte, lengthPrefixBytes)...)
	l.filling = replica.AppendMessage(l.filling, a.Msg)
	size := len(l.filling) - start - lengthPrefixBytes
	binary.BigEndian.PutUint32(l.filling[start:], uint32(size))
	switch {
	case size > limit:
		o.failLocked(fmt.Errorf("a message of kind %d has %d bytes; must be at most %d", a.Msg.Kind(), size, limit))
	case a.Lane == replica.Control && len(l.filling) > maxQueuedControlBytes:
		o.failLocked(errControlFull)
	case a.Lane == replica.Bulk && start > maxQueuedBulkBytes:
		o.failLocked(errors.New("bulk that was not pulled"))
	}
	o.wakeWriter()
}

// requestPull tells writeLoop that the owner has bulk data.
func (o *outbox) requestPull() {
	o.mu.Lock()
	o.pullPending = true
	o.mu.Unlock()
	o.wakeWriter()
}

// skipPacing lets the next bulk message be sent without the batching delay.
func (o *outbox) skipPacing() {
	o.mu.Lock()
	o.allAcked = true
	waits := o.pullPending
	o.mu.Unlock()
	if waits {
		o.wakeWriter()
	}
}

// afterPull schedules another pull if the last one yielded a message.
func (o *outbox) afterPull() {
	o.mu.Lock()
	o.pullPending = o.pullPending || len(o.bulk.filling) > 0
	o.mu.Unlock()
}

// close starts a graceful close: queued messages are sent until the deadline, followed by a close
// frame with the reason.
func (o *outbox) close(reason string, deadline time.Time) {
	o.mu.Lock()
	if !o.closing {
		o.closing = true
		o.closeReason = reason
		o.closeDeadline = deadline
	}
	o.mu.Unlock()
	o.wakeWriter()
}

// fail ends the link immediately and discards the queued messages.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	o.failLocked(err)
	o.mu.Unlock()
	o.wakeWriter()
}

func (o *outbox) failLocked(err error) {
	if o.err == nil {
		if o.err = err; o.closing {
			o.err = errors.New(o.closeReason)
		}
		o.control, o.bulk = laneBuffer{}, laneBuffer{}
	}
}

// cause returns the first reason given for ending the link, or nil until it has ended.
func (o *outbox) cause() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// writerTask is the next step for writeLoop. At most one of failed, control, bulk, pull and closing
// is set.
type writerTask struct {
	failed         bool
	control        []byte // valid until the next call of nextTask
	nonce          uint64 // with control: of its last heartbeat, or 0
	bulk           []byte // valid until the next call of nextTask with wantBulk
	noBulkPending  bool   // with bulk: no more data is pending
	pauseAfterBulk bool   // with bulk: pause before the next pull
	pull           bool
	closing        bool
	closeReason    string
	deadline       time.Time // zero means Config.Timeout for each write
}

// nextTask returns the next step for writeLoop. Control data comes first. Anything else requires
// wantBulk, and that the pacing delay is over (due) or the peer has acknowledged everything.
func (o *outbox) nextTask(wantBulk, due bool) (w writerTask) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return writerTask{failed: true}
	}
	w.deadline = o.closeDeadline
	w.control = o.control.take()
	w.nonce, o.nonce = o.nonce, 0
	if w.control != nil || !wantBulk || (!due && !o.allAcked) {
		return w
	}
	w.bulk = o.bulk.take()
	if w.bulk != nil {
		w.noBulkPending = o.noBulkPending
		w.pauseAfterBulk = o.pauseAfterBulk
		o.allAcked = false
		return w
	}
	if o.closing {
		w.closing, w.closeReason = true, o.closeReason
		return w
	}
	w.pull, o.pullPending = o.pullPending, false
	return w
}
