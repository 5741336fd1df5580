package web

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// echoReplicaHandler returns a fake Config.Replica that hijacks each connection with the header
// "Proof: right" and echoes its input.
func echoReplicaHandler(t *testing.T) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proof") != "right" {
			w.Header().Set("Connection", "close")
			http.Error(w, "no proof", http.StatusUnauthorized)
			return
		}
		nc, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error("hijack:", err)
			return
		}
		defer nc.Close()
		if _, ok := nc.(interface{ NetConn() net.Conn }); !ok {
			t.Errorf("%T has no NetConn: options of its socket can't be set", nc)
		}
		io.WriteString(nc, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		io.Copy(nc, nc)
	})
}

// connCounter implements Config.Admit with a limit on open connections.
type connCounter struct{ open, limit atomic.Int32 }

func (c *connCounter) admit() (func(), node.Limit) {
	if c.open.Load() >= c.limit.Load() {
		return nil, node.LimitConnections
	}
	c.open.Add(1)
	return func() { c.open.Add(-1) }, 0
}

func newClusterPipeServer(t *testing.T, limit int32) (*pipeServer, *connCounter) {
	a := &connCounter{}
	a.limit.Store(limit)
	p := newPipeServer(t, Config{Replica: echoReplicaHandler(t), ReplicaPath: "/replica", Admit: a.admit})
	p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which covers only admitted clients
	return p, a
}

const (
	peerRequest   = "GET /replica HTTP/1.1\r\nHost: attacker.test\r\nProof: right\r\n\r\n" // the Host of a peer is not checked
	clientRequest = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
)

// checkEcho checks that a hijacked connection still echoes.
func (p *pipeServer) checkEcho(c *rawClient) {
	p.t.Helper()
	io.WriteString(c, "x")
	if b, err := c.reader.ReadByte(); b != 'x' {
		p.t.Errorf("no echo: %v", err)
	}
}

func (p *pipeServer) expectPeerLink(c *rawClient) {
	p.t.Helper()
	res, err := http.ReadResponse(c.reader, nil)
	if err != nil || res.StatusCode != http.StatusSwitchingProtocols {
		p.t.Fatalf("no link: %v, %v", res, err)
	}
	p.checkEcho(c)
}

// reserveLen returns the number of connections in the peer reserve.
func (p *pipeServer) reserveLen() int {
	synctest.Wait()
	p.server.peerReserve.mu.Lock()
	defer p.server.peerReserve.mu.Unlock()
	return len(p.server.peerReserve.conns)
}

// A peer link is exempt from the server's timeouts and connection limit.
func TestPeerLinkIsExemptFromLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, a := newClusterPipeServer(t, 1)
		c := p.dial(peerRequest)
		p.expectPeerLink(c)
		if n := a.open.Load(); n != 0 {
			t.Errorf("%d connections are counted", n)
		}
		time.Sleep(24 * time.Hour)
		p.checkEcho(c)
		first := p.dial(clientRequest)
		p.wantResponse(first, "200 ")
		first.Close()
		p.shutdown()
		p.checkEcho(c) // Shutdown does not close peer links
		c.Close()
		synctest.Wait()
		if n := a.open.Load(); n != 0 {
			t.Errorf("%d connections are counted after all have gone", n)
		}
	})
}

// At the connection limit, a peer is still accepted, and any other request gets a 503.
func TestPeerAcceptedAtConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newClusterPipeServer(t, 0)
		defer p.shutdown()
		for _, request := range []string{getRequest("/v1/node"), postRequest("/v1/acquire?lease=30&key=k"), "GET /nope HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
			c := p.dial(request)
			p.wantResponse(c, "503 {\"type\":\"/problems/unavailable\"")
			p.wantResponse(c, "EOF")
		}
		wrong := p.dial("GET /replica HTTP/1.1\r\nHost: localhost\r\n\r\n")
		p.wantResponse(wrong, "401 no proof")
		p.wantResponse(wrong, "EOF")

		// Idle clients cannot fill the reserve and lock peers out.
		var silent []*rawClient
		for range 3 * peerReserveSize {
			silent = append(silent, p.dial(""))
		}
		peer := p.dial(peerRequest)
		p.expectPeerLink(peer)
		if n := p.reserveLen(); n != peerReserveSize-1 {
			t.Errorf("%d connections in the reserve, want %d: the peer's is out, and the oldest made room", n, peerReserveSize-1)
		}
		time.Sleep(headerTimeout + time.Second)
		if n := p.reserveLen(); n != 0 {
			t.Errorf("%d connections in the reserve after the time for a header", n)
		}
		p.checkEcho(peer)
		peer.Close()
		for _, c := range silent {
			c.Close()
		}
	})
}

// A full peer reserve evicts its oldest connections, and each connection frees its slot exactly
// once.
func TestPeerReserveSlots(t *testing.T) {
	v := &peerReserve{}
	var conns []*trackedConn
	for i := range peerReserveSize + 3 {
		clientEnd, serverEnd := net.Pipe()
		defer clientEnd.Close()
		conns = append(conns, &trackedConn{Conn: serverEnd})
		if oldest := v.admit(conns[i], peerReserveSize); (oldest != nil) != (i >= peerReserveSize) || (oldest != nil && oldest != conns[i-peerReserveSize]) {
			t.Errorf("connection %d did not evict exactly the oldest of a full reserve", i)
		}
		if n := len(v.conns); n != min(i+1, peerReserveSize) {
			t.Fatalf("%d of %d have a place", n, i+1)
		}
	}
	for i, c := range conns {
		c.releaseSlot()
		c.Close()
		if n, want := len(v.conns), min(peerReserveSize, len(conns)-1-i); n != want {
			t.Fatalf("after %d: %d places taken, want %d", i, n, want)
		}
	}
}

// A 503 says that nothing was done, so an evicted request gets it only if it will not be executed.
func TestEvictedRequestIsRefusedOrExecuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newClusterPipeServer(t, 0)
		defer p.shutdown()
		for _, executing := range []bool{true, false} {
			clientEnd, serverEnd := net.Pipe()
			c := &trackedConn{Conn: serverEnd, exceededLimit: node.LimitConnections}
			if executing && !p.server.claimResponse(c) {
				t.Error("a request that was not refused is not executed")
			}
			go p.server.evict(c)
			sent, _ := io.ReadAll(clientEnd)
			if refused := bytes.HasPrefix(sent, []byte("HTTP/1.1 503")); refused == executing {
				t.Errorf("executing: %t, and the client got %q", executing, sent)
			}
			if !executing && p.server.claimResponse(c) {
				t.Error("a request is executed after its 503")
			}
		}
	})
}
