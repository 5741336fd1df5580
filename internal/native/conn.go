package native

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unique"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/socket"
	"holdfast/wire"
)

// conn is one connection. Its reader is its life: see the package comment.
type conn struct {
	// Static after construction.
	srv     *Server
	nc      net.Conn
	remote  string
	release func()       // gives the admission back
	unread  *node.Buffer // see countOutput

	// How to read and write without waiting; nil: not a plain TCP connection.
	// The functions are made once.
	raw               syscall.RawConn
	tryRead, tryWrite func(fd uintptr) bool

	// Owned by the reader.
	in       input
	meter    meter
	lags     bool                  // the client leaves many answers unread
	sess     *node.Session         // nil until the hello is accepted
	software unique.Handle[string] // as the hello named it; set before the session is opened
	acquires uint32                // made so far
	room     int                   // acquires that may be made before pending has to be looked at
	last     []byte                // what is written when the connection ends

	wantsNodes bool    // the hello had wire.OptionNodes
	nodes      *string // the list that was pushed last

	// Set by anyone.
	ending atomic.Uint32               // why the connection ends: the first reason given
	killed atomic.Bool                 // nothing is waited for any more
	caller atomic.Pointer[auth.Caller] // who has said hello; nil: nobody yet, or auth is off

	mu      sync.Mutex // guards what follows; after node.mu
	pending *pending   // nil until an acquire has to wait
	told    *string    // the active's address in the last push "moved"; nil: there was none
	out     output
}

func newConn(s *Server, nc net.Conn, release func()) *conn {
	c := &conn{srv: s, nc: nc, raw: socket.Plain(nc), remote: nc.RemoteAddr().String(), release: release}
	c.in.c = c
	c.unread = s.cfg.Node.NewBuffer(c.remote, c.evict)
	if c.raw != nil {
		c.tryRead, c.tryWrite = c.in.tryRead, c.out.tryWrite
	}
	return c
}

// interrupt says why the connection must end and wakes its reader. It does not
// block, and does nothing once a reason is given.
func (c *conn) interrupt(why ending) {
	if c.ending.CompareAndSwap(uint32(goesOn), uint32(why)) {
		c.nc.SetReadDeadline(longAgo)
	}
}

// kill ends the connection without waiting for anything.
func (c *conn) kill() {
	c.killed.Store(true)
	c.interrupt(killed)
	c.nc.SetDeadline(longAgo)
}

// evict ends the connection because the node's buffers are full.
func (c *conn) evict() {
	c.interrupt(buffersFull)
	c.kill()
}

// serve is the reader. It waits on a small stack of its own and works on a
// borrowed one: see stackPool.
func (c *conn) serve() {
	why := c.secure()
	for why == goesOn {
		if err := c.in.more(); err != nil {
			why = c.readEnding(err)
		} else {
			why = c.turn()
		}
	}
	c.ending.CompareAndSwap(uint32(goesOn), uint32(why))
	c.finish(ending(c.ending.Load()))
}

// lagPauses is how many milliseconds a client that leaves many answers unread has to
// read some, before the next of its requests are looked at: who never reads is cut in the
// end, and takes less of the processors until then, should it come again and again.
const lagPauses = 20

// turn works on what was read: in its own goroutine, unless the connection is busy.
func (c *conn) turn() ending {
	for n := 0; c.lags && n < lagPauses; n++ {
		time.Sleep(time.Millisecond)
		c.outputEnding()
	}
	if c.meter.busy(c.in.buf.n) {
		return c.srv.busy.run(c)
	}
	return c.srv.stacks.run(c)
}

// work handles what was read.
func (c *conn) work(b *batch) ending {
	if !c.in.judged {
		if why := c.stranger(); why != goesOn {
			return why
		}
		c.in.judged = len(c.in.bytes()) >= 4
	}
	if why := c.consume(b); why != goesOn {
		return why
	}
	c.pushNodes()
	c.Flush()
	return c.outputEnding()
}

// pushNodes sends the cluster's addresses to a client that asked for them, if they have
// changed. An idle client gets them with the response to its next ping.
func (c *conn) pushNodes() {
	if list := c.srv.cfg.Node.NativeAddrs(); c.wantsNodes && list != c.nodes {
		c.nodes = list
		c.answer(&wire.Reply{Op: wire.OpNodes, Nodes: []byte(*list)})
	}
}

// readEnding is why a read ended.
func (c *conn) readEnding(err error) ending {
	switch why := ending(c.ending.Load()); {
	case why != goesOn:
		return why
	case errors.Is(err, io.EOF):
		return endOfInput
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return readFailed
	case c.sess == nil:
		return noHello
	}
	return frameTooSlow
}

// outputEnding says whether the client has left too many answers unread, and notes
// whether it has left many.
func (c *conn) outputEnding() ending {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out.counted > c.srv.cfg.OutputLimit {
		return outputFull
	}
	c.lags = c.out.counted > c.srv.cfg.OutputLimit/8
	return goesOn
}

// finish ends the connection: what is queued leaves the queue, answers already
// made are written, and grants that the client did not get are given back.
func (c *conn) finish(why ending) {
	how := endings[why]
	if c.sess != nil {
		switch why {
		case nodeStops:
			c.answerMoved()
		case revoked:
			c.deny(node.Unauthenticated, c.caller.Load().Refusal(0, ""))
			c.lastWord(why, &wire.Reply{
				Op: wire.OpError, Status: wire.StatusError, Code: wire.CodeUnauthenticated, Message: []byte("auth: the token of this connection was revoked"),
			})
		}
		c.endSession(how.flush)
	}
	c.endOutput(how.flush)
	c.giveBack()
	if how.linger {
		c.linger(c.nc)
	}
	c.hangUp(how.flush && !c.killed.Load())
	c.in.close()
	c.unread.Close()
	c.release()
	c.srv.gone(c, why)
}

// endSession closes the session. A client that gets the answers already made also gets
// those that wait for a standby or the journal: it can't know the difference.
func (c *conn) endSession(flush bool) {
	if !flush {
		c.sess.Close()
		return
	}
	ctx, cancel := context.WithTimeout(c.srv.life, c.srv.cfg.FlushTimeout)
	defer cancel()
	c.sess.Finish(ctx)
}

// answerMoved withdraws every queued acquire and answers it "moved", and says
// so once for the node, unless the node has when it stopped being the active.
func (c *conn) answerMoved() {
	frame := wire.Reply{Op: wire.OpMoved, Status: wire.StatusPush}
	c.srv.pointElsewhere(&frame)
	if !c.knows(frame.Addr) {
		c.last = wire.AppendReply(nil, &frame)
	}
	refs := c.beginLeaving()
	b := new(batch)
	for _, r := range refs {
		if b.n == batchSize {
			c.run(b)
		}
		b.commands[b.n] = locks.Command{Op: locks.OpCancel, Ref: uint64(r)}
		b.n++
	}
	c.run(b)
}

// knows says whether the client was told last that the active is at addr.
func (c *conn) knows(addr []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.told != nil && *c.told == string(addr)
}

// beginLeaving returns what has to be withdrawn.
func (c *conn) beginLeaving() []ref {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return nil
	}
	c.pending.leaving = true
	refs := c.pending.all()
	for range refs {
		c.pending.cancels = append(c.pending.cancels, cancelling{quiet: true})
	}
	return refs
}

// endOutput takes the writer's role for good and, if asked to, writes the
// answers that are left, for a bounded time.
func (c *conn) endOutput(flush bool) {
	c.nc.SetWriteDeadline(time.Now().Add(c.srv.cfg.FlushTimeout))
	if !flush || c.killed.Load() {
		c.nc.SetWriteDeadline(longAgo)
	}
	c.takeOver()
	if !flush {
		return
	}
	c.writeRest()
	if c.last != nil {
		c.mu.Lock()
		c.out.addBytes(c.last)
		c.mu.Unlock()
		c.writeRest()
	}
}

// giveBack reports the grants that were not wholly handed to the socket, and
// drops what is left of the output.
func (c *conn) giveBack() {
	type grant struct {
		key   []byte
		token locks.Token
	}
	var lost []grant
	c.mu.Lock()
	note := func(key []byte, token uint64) {
		lost = append(lost, grant{append([]byte(nil), key...), locks.Token(token)})
	}
	c.out.unsentGrants(note)
	if c.pending != nil {
		c.pending.order.grants(note)
		c.pending.order = ordered{}
	}
	c.out.drop()
	c.mu.Unlock()
	for _, g := range lost {
		c.sess.Undelivered(g.key, g.token)
	}
}

// linger tells the client that nothing more comes, and reads on until it closes
// too, so that what was written arrives: a close with unread input would reset
// the connection.
func (c *conn) linger(nc net.Conn) {
	half, ok := nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	nc.SetReadDeadline(time.Now().Add(c.srv.cfg.DrainTimeout))
	if c.killed.Load() {
		return
	}
	b := takeBuffer()
	defer giveBuffer(b)
	for left := c.srv.cfg.DrainBytes; left > 0; {
		n, err := nc.Read(b.b[:])
		if err != nil {
			return
		}
		left -= n
	}
}
