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
	helloTimeout        = 10 * time.Second // for a client without credentials to authenticate in a hello
	maxReusedReadBuffer = 4 << 10          // a larger read buffer is dropped after use

	defaultOutputLimit = 1 << 20
	defaultMaxPending  = 65_536
)

// socket is one WebSocket connection. Its reader goroutine owns the session and the other
// goroutines: writer, keepalive and watch. Any goroutine may call close; the writer then sends the
// close frame, which ends the reader.
//
// Lock order: batch.mu, node.mu, socket.mu; and pings.mu, transport.mu. None is held during I/O.
type socket struct {
	// Immutable once the connection is being served.
	srv           *Server
	node          *node.Node
	client        Client
	ws            *websocket.Conn
	transport     batchingConn
	ctx           context.Context
	cancel        context.CancelFunc
	wakeWriter    chan struct{} // capacity 1; signals that the writer has work
	writeProgress chan struct{} // capacity 1; signals that the writer has made progress

	// Memory charged to the node's buffer limit: unsent messages, the message being read, and watch
	// events.
	outputMemory, inputMemory, eventMemory *node.Buffer

	// Owned by the reader.
	owner           string
	authToken       string         // for the relay
	relay           *relay         // nil unless this node passes lock operations on
	sawFirstMessage bool           // a message has arrived, so it is too late for a hello
	sess            *node.Session  // nil until the first lock operation
	sessionEnded    bool           // set under batch.mu
	scratchFields   []params.Field // reused for each message
	batch           commandBatch
	queries         *node.Queries // nil until the first holders request; set under mu

	// Safe to read from any goroutine.
	pings       pingSchedule
	caller      atomic.Pointer[auth.Caller]
	activeWatch atomic.Pointer[watch]
	closeReason atomic.Pointer[closeReason] // set under mu

	mu              sync.Mutex // guards the fields below
	abortTimer      *time.Timer
	pendingAcquires map[uint64]pendingAcquire // acquires without a result, by id
	pendingPeak     int                       // largest size of pendingAcquires, for node.ShrinkMap
	pendingCancels  []uint64                  // ids of unanswered cancel requests, in the order of the table's replies
	out             outputQueue
}

type pendingAcquire struct {
	queued   bool
	position uint32        // the queue position last sent to the client
	delayed  *delayedClaim // with a ticket, until it is queued
}

// delayedClaim repeats an acquire whose grant the table has withheld because it may be late. If the
// connection ends during the delay, the table withdraws the grant. A cancel waits for the result, as
// it would without the delay.
type delayedClaim struct {
	command  locks.Command
	withheld bool
	cancelID uint64 // 0 = none
}

func newSocket(s *Server, client Client) *socket {
	c := &socket{srv: s, node: s.cfg.Node, client: client, authToken: client.AuthToken, pendingAcquires: map[uint64]pendingAcquire{}}
	c.batch.mu = make(channelMutex, 1)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.wakeWriter, c.writeProgress = make(chan struct{}, 1), make(chan struct{}, 1)
	buffer := func() *node.Buffer { return c.node.NewBuffer(client.Remote, c.evict) }
	c.outputMemory = buffer()
	c.inputMemory = buffer()
	c.eventMemory = buffer()
	c.transport.beforeRead = c.runBatch
	c.transport.wakeWriter = c.Flush
	c.transport.flushSlot = make(chan struct{}, 1)
	c.caller.Store(client.Caller)
	return c
}

// readLoop is the reader goroutine. It starts the other goroutines, and cleans up when the
// connection ends.
func (c *socket) readLoop() {
	var children sync.WaitGroup
	children.Go(c.writeLoop)
	children.Go(c.keepAlive)
	defer c.cleanUp(&children)
	if !c.isAuthenticated() {
		defer time.AfterFunc(helloTimeout, c.requireHello).Stop()
	}
	c.reauthorize() // credentials may have been revoked before this socket was registered
	c.ws.SetReadLimit(params.MaxBytes)
	pace := newPacer(&c.srv.cfg)
	var text bytes.Buffer
	for c.closeReason.Load() == nil {
		kind, err := c.readMessage(&text)
		c.transport.sawInput.Store(true) // the message may have been read long ago, and a pong may wait behind it
		switch {
		case errors.Is(err, websocket.ErrMessageTooBig):
			c.close(closeMessageTooBig)
		case err != nil:
			c.close(closeDisconnected)
		case kind != websocket.MessageText:
			c.closeForViolation("messages are text, not binary")
		case pace.waitForRate(c):
			c.handleMessage(text.Bytes())
			pace.yieldPeriodically(c)
		}
	}
}

// readMessage reads the next message into text, replacing its contents.
func (c *socket) readMessage(text *bytes.Buffer) (websocket.MessageType, error) {
	text.Reset()
	if text.Cap() > maxReusedReadBuffer {
		*text, c.scratchFields = bytes.Buffer{}, nil // the fields retain a copy of the large message
	}
	c.inputMemory.Set(0)
	kind, r, err := c.ws.Reader(context.Background())
	if err == nil {
		_, err = text.ReadFrom(c.inputMemory.Reader(r, 0))
	}
	return kind, err
}

func (c *socket) isAuthenticated() bool {
	return c.client.Authenticate == nil || c.caller.Load() != nil
}

func (c *socket) requireHello() {
	if !c.isAuthenticated() {
		c.close(closeNoHello)
	}
}

// reauthorize closes the connection if its credentials were revoked or have lost a scope that it
// needs.
func (c *socket) reauthorize() {
	switch caller := c.caller.Load(); {
	case caller.Revoked():
		c.close(closeTokenRevoked)
	case c.client.SignedOut != nil && c.client.SignedOut():
		c.close(closeSignedOut)
	case c.activeWatch.Load() != nil && !caller.Has(auth.Read):
		c.close(closeReadScopeLost)
	}
}

// cleanUp ends the session, which removes its waiters, withdraws the grants that were never sent,
// and logs the close reason.
func (c *socket) cleanUp(children *sync.WaitGroup) {
	defer fatal.OnPanic()
	c.close(closeDisconnected) // in case the reader panicked
	c.cancel()
	c.endSession()
	c.closeRelay()
	c.stopWatch()
	c.queries.Close()
	children.Wait()
	c.outputMemory.Close()
	c.inputMemory.Close()
	c.eventMemory.Close()
	c.mu.Lock()
	c.abortTimer.Stop()
	unsent := slices.Concat(c.out.writing, c.out.queued, c.out.withheld)
	c.mu.Unlock()
	for _, i := range unsent {
		if i.result.Code == locks.Granted && (i.endOffset == 0 || i.endOffset > c.transport.sentBytes.Load()) {
			c.sess.Undelivered(i.result.Key, i.result.Token)
		}
	}
	reason := c.closeReason.Load()
	if reason == closeSlowClient {
		c.node.NoteLimit(node.LimitOutput, c.client.Remote)
		c.srv.cfg.Log.Warn("slow client disconnected", "event", "limit", "remote", c.client.Remote, "reason", reason.text, "setting", node.LimitOutput.Setting())
	}
	if kind, denied := denialKinds[reason]; denied {
		c.node.Deny(c.srv.cfg.Log, node.Denial{Kind: kind, Identity: c.caller.Load().Name(), Remote: c.client.Remote, Reason: "WebSocket closed: " + reason.text})
	}
	c.srv.cfg.Log.Debug("websocket closed", "event", "ws", "remote", c.client.Remote, "reason", reason.text)
}

// endSession closes the session, once. While the connection is up, it waits up to closeTimeout for
// replies that await replication or fsync.
func (c *socket) endSession() {
	if c.sess == nil || c.sessionEnded {
		return
	}
	c.batch.mu.Lock()
	c.sessionEnded = true
	c.batch.mu.Unlock()
	c.runBatch()
	ctx, cancel := context.WithTimeout(c.ctx, closeTimeout)
	defer cancel()
	defer fatal.OnPanic()
	c.sess.Finish(ctx)
}
