package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/native"
	"holdfast/internal/node"
	"holdfast/internal/test/memnet"
	"holdfast/wire"
)

// serveTunnels gives p a native server for its tunnels.
func (p *pipeServer) serveTunnels() *native.Server {
	cfg := native.DefaultConfig(p.server.node)
	cfg.Auth = p.server.cfg.Auth
	s := native.New(cfg)
	p.server.cfg.ServeNative = s.ServeTunnel
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { s.Serve(ctx, memnet.NewListener()) })
	p.t.Cleanup(func() { cancel(); wg.Wait() })
	return s
}

// tunnelClient is a native client in a tunnel.
type tunnelClient struct {
	t *testing.T
	net.Conn
	socket *websocket.Conn
	input  []byte
}

// dialTunnel returns a client, or nil and the status of the refusal.
func (p *pipeServer) dialTunnel(header http.Header) (*tunnelClient, int) {
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dialPipe() }}
	defer transport.CloseIdleConnections()
	socket, resp, err := websocket.Dial(p.t.Context(), "ws://localhost:7621"+tunnelPath, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: transport}, HTTPHeader: header, Subprotocols: []string{tunnelProtocol},
	})
	if resp == nil {
		p.t.Fatal(err)
	}
	if err != nil {
		return nil, resp.StatusCode
	}
	p.t.Cleanup(func() { socket.CloseNow() })
	return &tunnelClient{t: p.t, Conn: websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket: socket}, resp.StatusCode
}

func (c *tunnelClient) next() (r wire.Reply) {
	c.t.Helper()
	for buf := make([]byte, 1024); ; {
		if n, _ := r.Decode(c.input); n > 0 {
			c.input = c.input[n:]
			return r
		}
		n, err := c.Read(buf)
		if err != nil {
			c.t.Fatal(err)
		}
		c.input = append(c.input, buf[:n]...)
	}
}

func (c *tunnelClient) call(r wire.Request, want wire.Status) wire.Reply {
	c.t.Helper()
	c.Write(wire.AppendRequest(nil, &r))
	got := c.next()
	if got.Status != want {
		c.t.Fatalf("%v: got %v, want status %v", r.Op, &got, want)
	}
	return got
}

func (c *tunnelClient) hello(token string, want wire.Status) wire.Reply {
	c.t.Helper()
	return c.call(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(token)}, want)
}

// awaitEnd waits for the connection to end, and returns how long that took.
func (c *tunnelClient) awaitEnd() time.Duration {
	start := time.Now()
	io.Copy(io.Discard, c)
	return time.Since(start)
}

var lockerTokens = map[string]auth.Token{"s3cret-a": {Name: "alice", Rights: auth.Rights{Scope: auth.Lock | auth.Read | auth.Operate}}}

// inEachTunnel runs f with a tunnel that ends at the active node, and with one that a standby relays.
func inEachTunnel(t *testing.T, cfg func() Config, f func(t *testing.T, entry *pipeServer, p *forwardingPair, active *native.Server)) {
	for _, way := range []string{"direct", "relayed"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newForwardingPair(t, cfg(), cfg())
				defer p.shutdown()
				f(t, map[string]*pipeServer{"direct": p.active, "relayed": p.pipeServer}[way], p, p.active.serveTunnels())
			})
		})
	}
}

func noConfig() Config   { return Config{} }
func authConfig() Config { return Config{Auth: guardWithTokens(lockerTokens)} }

// Neither a cookie nor a header authenticates a tunnel, and one without a hello is closed.
func TestTunnelAuthenticatesByHello(t *testing.T) {
	inEachTunnel(t, authConfig, func(t *testing.T, entry *pipeServer, p *forwardingPair, _ *native.Server) {
		cookie := entry.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		c, _ := entry.dialTunnel(http.Header{"Cookie": {cookiePrefix + "7621=" + cookie}, "X-Holdfast-Auth": {"s3cret-a"}})
		if r := c.hello("", wire.StatusError); r.Code != wire.CodeUnauthenticated {
			t.Errorf("got %v", &r)
		}
		c.awaitEnd()

		c, _ = entry.dialTunnel(nil)
		if took := c.awaitEnd(); took != 10*time.Second {
			t.Errorf("a silent client was disconnected after %v", took)
		}

		c, _ = entry.dialTunnel(nil)
		c.hello("s3cret-a", wire.StatusWelcome)
		time.Sleep(time.Hour) // no HTTP timeout applies
		c.call(wire.Request{Op: wire.OpAcquire, Key: []byte("k")}, wire.StatusGranted)
		if v, _, _ := p.active.server.node.View([]byte("k"), 1, 0); v.Holders[0].Origin.Identity != "alice" {
			t.Errorf("held by %+v", v.Holders[0].Origin)
		}
	})
}

func TestTunnelChecksOriginAndHost(t *testing.T) {
	cfg := func() Config { return Config{TrustedOrigins: []string{"https://app.example"}} }
	inEachTunnel(t, cfg, func(t *testing.T, entry *pipeServer, _ *forwardingPair, _ *native.Server) {
		for origin, want := range map[string]int{
			"https://foreign.example": 403, "null": 403, "http://localhost:8080": 403, "http://n2:7621": 403,
			"http://localhost:7621": 101, "https://app.example": 101,
		} {
			if _, got := entry.dialTunnel(http.Header{"Origin": {origin}}); got != want {
				t.Errorf("origin %s: %d, want %d", origin, got, want)
			}
		}
		c := entry.dial("GET /v1/native HTTP/1.1\r\nHost: foreign.example\r\n\r\n")
		defer c.Close()
		entry.wantResponse(c, "421 ")
	})
}

// A waiter leaves the queue with its tunnel, whether the client closes it or sends text.
func TestTunnelEndsWithItsClient(t *testing.T) {
	inEachTunnel(t, noConfig, func(t *testing.T, entry *pipeServer, p *forwardingPair, _ *native.Server) {
		p.active.newAcquirer()("holder", "k", 0)
		for name, end := range map[string]func(*websocket.Conn){
			"close": func(c *websocket.Conn) { c.CloseNow() },
			"text":  func(c *websocket.Conn) { c.Write(t.Context(), websocket.MessageText, []byte("{}")) },
		} {
			c, _ := entry.dialTunnel(nil)
			c.hello("", wire.StatusWelcome)
			c.Write(wire.AppendRequest(nil, &wire.Request{Op: wire.OpAcquire, Key: []byte("k")}))
			queued := p.active.waiterCount()
			end(c.socket)
			if left := p.active.waiterCount(); queued != 1 || left != 0 {
				t.Errorf("%s: %d waiters, then %d", name, queued, left)
			}
		}
	})
}

// A node that shuts down still writes its last frames, and then the tunnel ends.
func TestTunnelAtShutdown(t *testing.T) {
	inEachTunnel(t, noConfig, func(t *testing.T, entry *pipeServer, _ *forwardingPair, active *native.Server) {
		c, _ := entry.dialTunnel(nil)
		c.hello("", wire.StatusWelcome)
		go active.Shutdown(t.Context())
		if r := c.next(); r.Op != wire.OpMoved {
			t.Errorf("got %v", &r)
		}
		if took := c.awaitEnd(); took != 0 {
			t.Errorf("it ended after %v", took)
		}
	})
}

func TestRelayedTunnelEndsWhenTheActiveNodeIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		p.active.serveTunnels()
		p.server.members = func() []node.Member { return []node.Member{{Name: "n2", Alive: false}} }
		c, _ := p.dialTunnel(nil)
		c.hello("", wire.StatusWelcome)
		if took := c.awaitEnd(); took != 2*peerCheckInterval {
			t.Errorf("it ended after %v", took)
		}
	})
}

// A relay would otherwise keep the client from connecting to the active node directly.
func TestRelayedTunnelsEndWhenThisNodeIsPromoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		p.active.serveTunnels()
		var promoted atomic.Bool
		asStandby := p.server.activeNode()
		p.server.activeNode = func() node.ActiveNode {
			if promoted.Load() {
				return node.ActiveNode{Here: true}
			}
			return asStandby
		}
		fromNativePort := p.server.DialActiveTunnel("192.0.2.1:1000")
		defer fromNativePort.Close()
		c, _ := p.dialTunnel(nil)
		c.hello("", wire.StatusWelcome)
		promoted.Store(true)
		began := time.Now()
		c.awaitEnd()
		io.Copy(io.Discard, fromNativePort)
		if took := time.Since(began); took != 2*peerCheckInterval {
			t.Errorf("they ended after %v", took)
		}
	})
}

// A failed write may have delivered a grant, which the native server must then not release.
func TestTunnelCountsAFailedWriteAsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		conns := make(chan net.Conn, 1)
		p.server.cfg.ServeNative = func(nc net.Conn) { conns <- nc }
		c, _ := p.dialTunnel(nil)
		nc := <-conns
		defer nc.Close()
		go c.Read(make([]byte, 100))
		nc.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := nc.Write(make([]byte, 16<<10)); n != 16<<10 || err == nil {
			t.Errorf("wrote %d, %v", n, err)
		}
	})
}

// A relayed connection counts toward the limit of its client's address, not the standby's.
func TestRelayedConnectionsCountForTheirClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, new(addressCounter).config())
		defer p.shutdown()
		p.active.serveTunnels()
		admitted := func(remote string, want bool) io.Closer {
			t.Helper()
			synctest.Wait()
			c := p.server.DialActiveTunnel(remote)
			if (c != nil) != want {
				t.Fatalf("%s: admitted = %v", remote, !want)
			}
			return c
		}
		first := admitted("192.0.2.1:1000", true)
		defer admitted("192.0.2.2:1000", true).Close()
		admitted("192.0.2.1:1001", false)
		first.Close()
		admitted("192.0.2.1:1002", true).Close()
	})
}

// A response that is ready only after the tunnel has ended counts as unsent, so that the native
// server withdraws a grant in it.
func TestEndedTunnelSendsNothing(t *testing.T) {
	inEachTunnel(t, noConfig, func(t *testing.T, entry *pipeServer, p *forwardingPair, _ *native.Server) {
		served := make(chan net.Conn, 1)
		p.active.server.cfg.ServeNative = func(nc net.Conn) { served <- nc }
		c, _ := entry.dialTunnel(nil)
		nc := <-served
		c.socket.CloseNow()
		io.Copy(io.Discard, nc)
		if n, err := nc.Write([]byte("grant")); n != 0 || err == nil {
			t.Errorf("wrote %d bytes, with error %v", n, err)
		}
	})
}
