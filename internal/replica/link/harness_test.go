package link

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
	"holdfast/internal/test/memnet"
)

const testSecret = "correct horse battery"

// memNetwork is an in-memory network for synctest bubbles. Connections are unbuffered net.Pipes, so
// a write blocks until it is read.
type memNetwork struct {
	mu         sync.Mutex
	listeners  map[string]*memnet.Listener
	dialTimes  []time.Time // when each dial began
	dialAddrs  []string    // the address of each dial
	blackholed map[string]bool
	dropsLeft  map[string]int // how many more dials to each address are dropped after connecting
	dialGate   chan struct{}  // if not nil, dials wait for it to be closed
}

func newMemNetwork() *memNetwork {
	return &memNetwork{listeners: map[string]*memnet.Listener{}, blackholed: map[string]bool{}, dropsLeft: map[string]int{}}
}

// dial implements Config.Dial. An address without an open listener refuses the connection.
func (n *memNetwork) dial(ctx context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	n.dialTimes, n.dialAddrs = append(n.dialTimes, time.Now()), append(n.dialAddrs, addr)
	gate := n.dialGate
	n.mu.Unlock()
	if gate != nil {
		<-gate
	}
	n.mu.Lock()
	ln, silent := n.listeners[addr], n.blackholed[addr]
	n.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if n.shouldDrop(addr) {
		here, there := net.Pipe()
		go func() {
			there.Read(make([]byte, 16<<10)) // read the request, then close without responding
			there.Close()
		}()
		return here, nil
	}
	if ln == nil {
		return nil, syscall.ECONNREFUSED
	}
	return ln.Dial(ctx)
}

// shouldDrop reports whether this dial of addr is to be dropped, and counts it.
func (n *memNetwork) shouldDrop(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dropsLeft[addr] == 0 {
		return false
	}
	n.dropsLeft[addr]--
	return true
}

// dialCount returns how often addr was dialed.
func (n *memNetwork) dialCount(addr string) (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, to := range n.dialAddrs {
		if to == addr {
			count++
		}
	}
	return count
}

func (n *memNetwork) listen(addr string) *memnet.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	ln := memnet.NewListener()
	n.listeners[addr] = ln
	return ln
}

// recordingOwner is an Owner that records its inputs as text and calls an optional hook.
type recordingOwner struct {
	mu     sync.Mutex
	inputs []string
	hook   func(in replica.Input) // called with mu held, as a real node executes actions
}

func (o *recordingOwner) Step(in replica.Input) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inputs = append(o.inputs, describeInput(in))
	if o.hook != nil {
		o.hook(in)
	}
}

// setHook sets the function that is called for each later input.
func (o *recordingOwner) setHook(hook func(in replica.Input)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.hook = hook
}

func describeInput(in replica.Input) string {
	switch in := in.(type) {
	case replica.LinkUp:
		if in.Dialled {
			return fmt.Sprintf("up %d dialled", in.Link)
		}
		return fmt.Sprintf("up %d accepted", in.Link)
	case replica.LinkDown:
		return fmt.Sprintf("down %d", in.Link)
	case replica.DialFailed:
		if in.Refused {
			return fmt.Sprintf("dial %d refused", in.Peer)
		}
		if in.Rejected != "" {
			return fmt.Sprintf("dial %d rejected", in.Peer)
		}
		return fmt.Sprintf("dial %d failed", in.Peer)
	case replica.Pull:
		return fmt.Sprintf("pull %d", in.Link)
	case replica.Received:
		msg, err := replica.DecodeMessage(in.Data)
		switch msg := msg.(type) {
		case *replica.Lost:
			return fmt.Sprintf("received %d: %d", in.Link, msg.ID)
		case *replica.OfferChunk:
			return fmt.Sprintf("received %d: %d with %d bytes", in.Link, msg.ID, len(msg.Events))
		}
		return fmt.Sprintf("received %d: %T %v", in.Link, msg, err)
	}
	return fmt.Sprintf("%T", in)
}

// takeInputs returns and clears the recorded inputs.
func (o *recordingOwner) takeInputs() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	inputs := o.inputs
	o.inputs = nil
	return inputs
}

// expect checks the inputs recorded since the last call.
func (o *recordingOwner) expect(t *testing.T, want ...string) {
	t.Helper()
	if got := o.takeInputs(); !slices.Equal(got, want) {
		t.Errorf("told %q, want %q", got, want)
	}
}

// expectIgnoringDials is like expect, but ignores failed dials.
func (o *recordingOwner) expectIgnoringDials(t *testing.T, want ...string) {
	t.Helper()
	got := slices.DeleteFunc(o.takeInputs(), func(s string) bool { return strings.HasPrefix(s, "dial ") })
	if !slices.Equal(got, want) {
		t.Errorf("told %q, want %q", got, want)
	}
}

// logBuffer collects log output and is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// testNode is a Transport behind an HTTP server on a memNetwork.
type testNode struct {
	t         *testing.T
	net       *memNetwork
	rank      int
	cfg       Config
	transport *Transport
	owner     *recordingOwner
	log       *logBuffer
	server    *http.Server
	serveErr  chan error
	cancel    context.CancelFunc
	runErr    chan error
}

func nodeAddr(rank int) string { return fmt.Sprintf("n%d:7621", rank) }

func peerList(n int) (peers []Peer) {
	for i := range n {
		peers = append(peers, Peer{Name: fmt.Sprintf("n%d", i), URL: "http://" + nodeAddr(i)})
	}
	return peers
}

// startNode starts the node with the given rank in a cluster of size nodes. It must be called in a
// synctest bubble.
func (n *memNetwork) startNode(t *testing.T, rank, size int, options ...func(*Config)) *testNode {
	t.Helper()
	x := &testNode{t: t, net: n, rank: rank, owner: &recordingOwner{}, log: &logBuffer{}, serveErr: make(chan error, 1), runErr: make(chan error, 1)}
	x.cfg = Config{
		Rank: replica.Rank(rank), Peers: peerList(size), Secrets: func() []string { return []string{testSecret} }, Timeout: time.Second,
		Log: slog.New(slog.NewTextHandler(x.log, &slog.HandlerOptions{Level: slog.LevelDebug})), Dial: n.dial,
	}
	for _, o := range options {
		o(&x.cfg)
	}
	tr, err := New(x.cfg)
	if err != nil {
		t.Fatal(err)
	}
	x.transport = tr
	mux := http.NewServeMux()
	mux.Handle(Path, tr)
	x.server = &http.Server{Handler: mux, ErrorLog: slog.NewLogLogger(x.cfg.Log.Handler(), slog.LevelError)}
	ln := n.listen(nodeAddr(rank))
	ctx, cancel := context.WithCancel(context.Background())
	x.cancel = cancel
	go func() { x.runErr <- tr.Run(ctx, x.owner) }()
	go func() { x.serveErr <- x.server.Serve(ln) }()
	t.Cleanup(x.stop)
	synctest.Wait() // wait until the node is running and listening
	return x
}

// stop shuts the node down gracefully. It is idempotent.
func (n *testNode) stop() {
	if n.cancel == nil {
		return
	}
	n.cancel()
	n.cancel = nil
	if err := <-n.runErr; err != nil {
		n.t.Errorf("n%d: Run: %v", n.rank, err)
	}
	n.server.Close()
	<-n.serveErr
	if strings.Contains(n.log.String(), testSecret) {
		n.t.Errorf("n%d: the secret is in the log:\n%s", n.rank, n.log)
	}
}

// kill simulates the death of the process: the listener closes first, then the connections.
func (n *testNode) kill() {
	n.server.Close()
	n.transport.mu.Lock()
	links := slices.Collect(maps.Values(n.transport.links))
	n.transport.mu.Unlock()
	for _, c := range links {
		c.raw.Close()
	}
	n.stop()
}

// expectLog fails the test unless one log line contains all the parts.
func (n *testNode) expectLog(parts ...string) {
	n.t.Helper()
lines:
	for line := range strings.Lines(n.log.String()) {
		for _, p := range parts {
			if !strings.Contains(line, p) {
				continue lines
			}
		}
		return
	}
	n.t.Errorf("n%d: no line with %q in the log:\n%s", n.rank, parts, n.log)
}

func withSecrets(s ...string) func(*Config) {
	return func(c *Config) { c.Secrets = func() []string { return s } }
}

// withoutDialing makes a node's dials hang, so that a test sees only one link.
func withoutDialing(c *Config) {
	c.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
}

// fakePeer is a dialer's connection that the test drives by hand.
type fakePeer struct {
	t        *testing.T
	raw      net.Conn
	ws       *websocket.Conn
	request  handshakeRequest
	response handshakeResponse
}

// tryUpgrade sends an upgrade request with the given headers. If it is rejected, g is nil, and
// status and text are those of the response.
func (n *memNetwork) tryUpgrade(t *testing.T, addr string, h http.Header) (g *fakePeer, status int, text string) {
	t.Helper()
	nc, err := n.dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	ws, resp, err := websocket.Dial(t.Context(), "http://"+addr+Path, &websocket.DialOptions{
		HTTPClient: singleConnClient(nc), HTTPHeader: h, CompressionMode: websocket.CompressionContextTakeover,
	})
	if resp == nil {
		t.Fatal(err)
	}
	if err != nil {
		body, _ := io.ReadAll(resp.Body)
		return nil, resp.StatusCode, strings.TrimSpace(string(body))
	}
	if x := resp.Header.Get("Sec-WebSocket-Extensions"); x != "" {
		t.Errorf("negotiated %q; compression must be off", x)
	}
	b, err := decodeHeader(resp.Header.Values(handshakeHeader), maxResponseBytes)
	if err != nil {
		t.Fatal(err)
	}
	a, err := decodeResponse(b)
	if err != nil {
		t.Fatal(err)
	}
	ws.SetReadLimit(-1)
	return &fakePeer{t: t, raw: nc, ws: ws, response: a}, resp.StatusCode, ""
}

func proofHeader(raw []byte) http.Header {
	return http.Header{handshakeHeader: {headerEncoding.EncodeToString(raw)}}
}

// beginHandshake upgrades a connection with a valid request, and stops before the second proofs.
func (n *memNetwork) beginHandshake(t *testing.T, addr, from, to string) *fakePeer {
	t.Helper()
	raw := appendRequest(nil, testSecret, time.Now().UnixMilli(), from, to)
	g, status, text := n.tryUpgrade(t, addr, proofHeader(raw))
	if g == nil {
		t.Fatalf("answered %d %s", status, text)
	}
	g.request.raw = raw
	return g
}

// connectFakePeer performs the whole handshake as the dialer.
func (n *memNetwork) connectFakePeer(t *testing.T, addr, from, to string) *fakePeer {
	t.Helper()
	g := n.beginHandshake(t, addr, from, to)
	g.write(websocket.MessageBinary, computeMAC(testSecret, diallerLabel, g.request.raw, g.response.raw))
	if mac := g.read(); matchSecret([]string{testSecret}, mac, acceptorLabel, g.request.raw, g.response.raw) < 0 {
		t.Fatalf("the acceptor's proof is %x", mac)
	}
	return g
}

func (p *fakePeer) write(kind websocket.MessageType, b []byte) {
	p.t.Helper()
	if err := p.ws.Write(p.t.Context(), kind, b); err != nil {
		p.t.Fatal(err)
	}
}

func (p *fakePeer) read() []byte {
	p.t.Helper()
	_, b, err := p.ws.Read(p.t.Context())
	if err != nil {
		p.t.Fatal(err)
	}
	return b
}

// readCloseFrame reads until the close frame and returns its code and reason, or "broken" if there
// is none.
func (p *fakePeer) readCloseFrame() string {
	p.t.Helper()
	for {
		_, _, err := p.ws.Read(p.t.Context())
		if closeErr, ok := errors.AsType[websocket.CloseError](err); ok {
			return fmt.Sprintf("%d %s", closeErr.Code, closeErr.Reason)
		}
		if err != nil {
			return "broken"
		}
	}
}

// writeFragment sends a fragment on the given lane.
func (p *fakePeer) writeFragment(kind byte, stream []byte) {
	p.t.Helper()
	p.write(websocket.MessageBinary, append([]byte{kind}, stream...))
}

// encodeMessages encodes messages with their length prefixes, as on a lane.
func encodeMessages(msgs ...replica.Message) (b []byte) {
	for _, m := range msgs {
		at := len(b)
		b = replica.AppendMessage(append(b, 0, 0, 0, 0), m)
		binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-lengthPrefixBytes))
	}
	return b
}
