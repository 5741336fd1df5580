package native

import "runtime"

// maxWorkingReaders limits the readers that process input at one time, and is enough to keep the
// node's mutex busy. Once the mutex has a queue, every connection with input would otherwise join it
// with a new stack, batch and buffer, and allocating those takes longer than serving the requests.
const maxWorkingReaders = 32

// maxSavedInput is the most input that a reader copies so as to wait for its turn without a buffer.
const maxSavedInput = 1 << 10

// awaitTurn waits, in order of arrival, until the reader may process its input.
func (c *conn) awaitTurn() {
	c.hasTurn = true
	select {
	case c.srv.turns <- struct{}{}:
		return
	default:
	}
	if len(c.in.bytes()) <= maxSavedInput {
		c.in.releaseBuffer()
	}
	c.srv.turns <- struct{}{}
	// Go runs a woken goroutine ahead of all others, so readers that pass a turn along would keep
	// the peer links from running.
	runtime.Gosched()
	c.in.ensureBuffer()
}

func (c *conn) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		<-c.srv.turns
	}
}

// Blocking ends the reader's turn, so that a frozen node or a full gate does not keep pings on other
// connections from being answered.
func (c *conn) Blocking() { c.endTurn() }
