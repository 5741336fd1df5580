package ws

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/fatal"
	"holdfast/internal/web/params"
)

const (
	helloTimeout   = 10 * time.Second // for a hello that must authenticate
	heartbeat      = 20 * time.Second // between "hb" pushes, and between pings
	maxMissedPings = 2
	keptReadBytes  = 4 << 10 // a larger message buffer is not reused

	defaultOutputLimit = 1 << 20
	defaultMaxPending  = 65_536
)

// socket is one connection. Its reader owns the session and the other goroutines: writer,
// pinger and watch. Any goroutine may call close; the writer then sends the close frame,
// which ends the reader.
//
// Lock order: batch.mu, node.mu, socket.mu. None is held during I/O.
type socket struct {
	// Static after construction.
	srv     *Server
	node    *node.Node
	client  Client
	ws      *websocket.Conn
	net     transport
	ctx     context.Context
	cancel  context.CancelFunc
	wake    chan struct{} // one slot: the writer has work
	written chan struct{} // one slot: the writer has made progress

	// What counts towards the node's buffer limit.
	unread, incoming, events *node.Buffer

	// Owned by the reader.
	owner        string
	greeted      bool          // a message has arrived, so it is too late for a hello
	sess         *node.Session // nil until the first lock operation
	sessionEnded bool
	fields       []params.Field // reused for each message
	batch        batch

	// Read by any goroutine.
	who      atomic.Pointer[auth.Caller]
	watching atomic.Pointer[watch]
	closing  atomic.Pointer[closure] // set under mu

	mu      sync.Mutex // guards what follows
	aborter *time.Timer
	pending map[uint64]waiter // acquires without a result, by id
	peak    int               // of pending: see node.Compact
	cancels []uint64          // ids of cancels, in the order of the table's replies
	out     output
}

type waiter struct {
	queued   bool
	position uint32 // as last sent
}

func newSocket(s *Server, client Client) *socket {
	c := &socket{srv: s, node: s.cfg.Node, client: client, pending: map[uint64]waiter{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.wake, c.written = make(chan struct{}, 1), make(chan struct{}, 1)
	buffer := func() *node.Buffer { return c.node.NewBuffer(client.Remote, c.evict) }
	c.unread, c.incoming, c.events = buffer(), buffer(), buffer()
	c.net.beforeRead = c.runBatch
	c.who.Store(client.Caller)
	return c
}

// serve is the reader.
func (c *socket) serve() {
	var children sync.WaitGroup
	children.Go(c.write)
	children.Go(c.keepAlive)
	defer c.finish(&children)
	if !c.authenticated() {
		defer time.AfterFunc(helloTimeout, c.requireHello).Stop()
	}
	c.reauthorize() // a revocation may have preceded this socket's registration
	c.ws.SetReadLimit(params.MaxBytes)
	pace := newPacer(&c.srv.cfg)
	var text bytes.Buffer
	for c.closing.Load() == nil {
		kind, err := c.read(&text)
		switch {
		case errors.Is(err, websocket.ErrMessageTooBig):
			c.close(tooBig)
		case err != nil:
			c.close(disconnected)
		case kind != websocket.MessageText:
			c.violation("messages are text, not binary")
		case pace.admit(c):
			c.handle(text.Bytes())
			pace.yield(c)
		}
	}
}

// read replaces text with the next message.
func (c *socket) read(text *bytes.Buffer) (websocket.MessageType, error) {
	if text.Reset(); text.Cap() > keptReadBytes {
		*text, c.fields = bytes.Buffer{}, nil // the fields refer to a copy of the message
	}
	c.incoming.Set(0)
	kind, r, err := c.ws.Reader(context.Background())
	if err == nil {
		_, err = text.ReadFrom(c.incoming.Reader(r, 0))
	}
	return kind, err
}

func (c *socket) authenticated() bool { return c.client.Authenticate == nil || c.who.Load() != nil }

func (c *socket) requireHello() {
	if !c.authenticated() {
		c.close(noHello)
	}
}

// reauthorize closes the connection if its credentials no longer cover it.
func (c *socket) reauthorize() {
	switch who := c.who.Load(); {
	case who.Revoked():
		c.close(revoked)
	case c.client.SignedOut != nil && c.client.SignedOut():
		c.close(signedOut)
	case c.watching.Load() != nil && !who.Has(auth.Read):
		c.close(mayNotWatch)
	}
}

// finish removes the connection's waiters and withdraws the grants that were never sent.
func (c *socket) finish(children *sync.WaitGroup) {
	defer fatal.OnPanic()
	c.close(disconnected) // in case the reader panicked
	c.cancel()
	c.endSession()
	c.stopWatch()
	children.Wait()
	c.unread.Close()
	c.incoming.Close()
	c.events.Close()
	c.mu.Lock()
	c.aborter.Stop()
	unsent := slices.Concat(c.out.writing, c.out.queued)
	c.mu.Unlock()
	for _, i := range unsent {
		if i.result.Code == locks.Granted && (i.end == 0 || i.end > c.net.sent.Load()) {
			c.sess.Undelivered(i.result.Key, i.result.Token)
		}
	}
	why := c.closing.Load()
	if why == tooSlow {
		c.node.NoteLimit(node.LimitOutput, c.client.Remote)
		c.srv.cfg.Log.Warn("slow client disconnected", "event", "limit", "remote", c.client.Remote, "reason", why.text, "setting", node.LimitOutput.Setting())
	}
	if kind, denied := denials[why]; denied {
		c.node.Deny(c.srv.cfg.Log, node.Denial{Kind: kind, Identity: c.who.Load().Name(), Remote: c.client.Remote, Reason: "WebSocket closed: " + why.text})
	}
	c.srv.cfg.Log.Debug("websocket closed", "event", "ws", "remote", c.client.Remote, "reason", why.text)
}

// endSession closes the session, once. While the connection is up it waits a limited time for
// responses that a standby or the journal holds back.
func (c *socket) endSession() {
	if c.sess == nil || c.sessionEnded {
		return
	}
	c.runBatch()
	c.sessionEnded = true
	ctx, cancel := context.WithTimeout(c.ctx, closeTimeout)
	defer cancel()
	defer fatal.OnPanic()
	c.sess.Finish(ctx)
}

// keepAlive disconnects a client that stops responding to pings.
func (c *socket) keepAlive() {
	ticks := time.Tick(heartbeat)
	for missed := 0; missed < maxMissedPings; {
		select {
		case <-ticks:
			c.reauthorize() // cookies expire
		case <-c.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(c.ctx, heartbeat)
		if missed++; c.ws.Ping(ctx) == nil {
			missed = 0
		}
		cancel()
	}
	c.close(unresponsive)
}
