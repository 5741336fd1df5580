package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
)

// conn is one link. Its reader goroutine (run) owns its lifetime: it reports LinkUp and LinkDown,
// and stops the writer goroutine.
type conn struct {
	// Immutable after construction.
	transport *Transport
	owner     Owner
	id        replica.LinkID
	peerName  string
	peerRank  replica.Rank // Nobody if the peer is unlisted or has this node's name
	dialled   bool         // this node opened the connection
	ws        *websocket.Conn
	buffered  *bufferedConn // the connection that ws writes to
	raw       net.Conn      // the socket beneath TLS and other wrappers; closing it never blocks
	timeout   time.Duration
	openedAt  time.Time
	secret    string // the secret that the peer proved in the handshake
	tag       linkTag

	retiredAt time.Time // when secret stopped being accepted, or zero; guarded by Transport.mu

	listensAt atomic.Pointer[netip.Addr] // where the peer has proved to have this link, if anywhere

	verified atomic.Bool // the peer's listed address leads to the process at the other end

	outbox     outbox
	flow       *flowControl
	removed    atomic.Bool   // the owner has closed the link or been sent LinkDown
	writerDone chan struct{} // closed when writeLoop returns

	// Owned by the reader.
	readBuf          []byte
	controlAssembler assembler
	bulkAssembler    assembler
}

// run serves the link until it closes, and waits for writeLoop.
func (c *conn) run() {
	go c.writeLoop()
	ctx, stopVerifying := context.WithCancel(context.Background())
	defer stopVerifying()
	if d := c.transport.dialerFor(c.peerRank); d != nil {
		c.transport.goroutines.Go(func() { d.verifyAddress(ctx, c) })
	}
	c.owner.Step(replica.LinkUp{Link: c.id, Dialled: c.dialled})
	stop := c.transport.logLinkUp(c) // only now would a graceful shutdown wait for this peer
	err := c.readLoop()
	c.raw.Close()
	c.reportDown()
	c.storeRoundTrip(c.flow.shortestRoundTrip()) // without the delays of a failing link
	c.outbox.fail(translateCloseError(err))
	c.ws.CloseNow()
	<-c.writerDone
	stop()
	c.transport.logLinkDown(c)
	if rejection, ok := errors.AsType[*refusal](c.outbox.cause()); ok { // the dialer rejected the last handshake step after the link came up here
		c.transport.logHandshakeFailure(logAccept, c.peerRank, c.peerName, c.remoteAddr(), rejection)
	}
}

func (c *conn) remoteAddr() string { return c.raw.RemoteAddr().String() }

// remoteIP returns the peer's IP address, or the zero value if the link is not TCP.
func (c *conn) remoteIP() netip.Addr {
	tcp, _ := c.raw.RemoteAddr().(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap()
}

// reportDown sends LinkDown to the owner, unless it already knows, and then removes the link.
// Removal lets the dialer redial and must come second, because the owner ignores a refused dial
// while it still has a link.
func (c *conn) reportDown() {
	if !c.removed.Swap(true) {
		c.owner.Step(replica.LinkDown{Link: c.id})
		c.transport.removeLink(c)
	}
}

// readLoop delivers messages until the connection breaks. A protocol violation starts a graceful
// close, and reading continues until the peer's close frame.
func (c *conn) readLoop() error {
	c.ws.SetReadLimit(maxFragmentBytes + 1)
	c.readBuf = make([]byte, maxFragmentBytes+3) // extra room to detect an oversized message
	for {
		fragment, err := c.readFragment()
		if err == nil {
			err = c.handleFragment(fragment)
		} else if !errors.Is(err, errProtocolViolation) {
			return err
		}
		if err != nil {
			c.reportDown()
			c.outbox.close(err.Error(), time.Now().Add(c.timeout))
		}
	}
}

var errProtocolViolation = errors.New("not a peer's message")

// readFragment reads one WebSocket message. The result is valid until the next call.
func (c *conn) readFragment() ([]byte, error) {
	kind, r, err := c.ws.Reader(context.Background())
	if err != nil {
		return nil, err
	}
	n := 0
	for err == nil {
		var k int
		k, err = r.Read(c.readBuf[n:])
		n += k
	}
	if err != io.EOF {
		return nil, err
	}
	if kind != websocket.MessageBinary || n < 2 {
		return nil, fmt.Errorf("%w: it is text, or holds nothing", errProtocolViolation)
	}
	return c.readBuf[:n], nil
}

// handleFragment passes a fragment to its lane's assembler and delivers the completed messages.
func (c *conn) handleFragment(fragment []byte) error {
	var into *assembler
	switch fragment[0] {
	case controlFragment:
		into = &c.controlAssembler
	case bulkFragment:
		into = &c.bulkAssembler
	default:
		return fmt.Errorf("%w: it begins with %d", errProtocolViolation, fragment[0])
	}
	return into.feed(fragment[1:], func(msg []byte) {
		if !c.removed.Load() {
			c.readEcho(msg)
			c.owner.Step(replica.Received{Link: c.id, Data: msg})
		}
	})
}

// readEcho passes the echo in a heartbeat to the flow control, and ignores any other message.
func (c *conn) readEcho(encoded []byte) {
	if len(encoded) == 0 || replica.Kind(encoded[0]) != replica.KindHeartbeat {
		return
	}
	msg, err := replica.DecodeMessage(encoded)
	if err != nil {
		return // the owner refuses the link
	}
	c.storeRoundTrip(c.flow.handleEcho(msg.(*replica.Heartbeat).Echo, time.Now()))
	c.outbox.wakeWriter()
}

// storeRoundTrip sets the peer's round trip, unless the argument is 0.
func (c *conn) storeRoundTrip(roundTrip time.Duration) {
	if d := c.transport.dialerFor(c.peerRank); d != nil && roundTrip > 0 {
		d.roundTrip.Store(int64(roundTrip))
	}
}
