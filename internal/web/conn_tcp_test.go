package web

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
)

// tcpServer is a Server on a loopback socket, for behaviour that pipes lack: resets, half-closes
// and kernel buffers.

type tcpServer struct {
	t           *testing.T
	server      *Server
	addr        string
	handlerDone chan struct{} // receives a value each time a handler returns
}

func newTCPServer(t *testing.T) *tcpServer { return newTCPServerAtLimit(t, 0) }

// newTCPServerAtLimit starts a server that rejects every connection with the limit reached, unless
// that is 0.
func newTCPServerAtLimit(t *testing.T, reached node.Limit) *tcpServer {
	return newTCPServerWithListener(t, reached, func(ln net.Listener) net.Listener { return ln })
}

func newTCPServerWithListener(t *testing.T, reached node.Limit, wrap func(net.Listener) net.Listener) *tcpServer {
	return newTCPServerWithConfig(t, Config{Admit: func() (func(), node.Limit) { return func() {}, reached }}, wrap)
}

func newTCPServerWithConfig(t *testing.T, cfg Config, wrap func(net.Listener) net.Listener) *tcpServer {
	s := newServer(t, cfg, nil)
	checked := openAPIContract.Handler(t, s.Handler())
	ended := make(chan struct{}, 1000)
	s.httpServer.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { ended <- struct{}{} }()
		checked.ServeHTTP(w, r)
	})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(wrap(ln)) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return &tcpServer{t, s, ln.Addr().String(), ended}
}

func (p *tcpServer) dial(text string) *net.TCPConn {
	p.t.Helper()
	nc, err := net.Dial("tcp", p.addr)
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := io.WriteString(nc, text); err != nil {
		p.t.Fatal(err)
	}
	return nc.(*net.TCPConn)
}

func (p *tcpServer) readResponse(nc net.Conn) (int, string) {
	p.t.Helper()
	nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	res, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		p.t.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return res.StatusCode, string(body)
}

// replyChan is a node.Sink that sends every reply to the channel.
type replyChan chan locks.Reply

func (w replyChan) Push(r *locks.Reply) { w <- *r }

// expect returns the next reply with the given code, and discards others.
func (w replyChan) expect(t *testing.T, code locks.Code) locks.Reply {
	t.Helper()
	late := time.After(20 * time.Second)
	for {
		select {
		case r := <-w:
			if r.Code == code {
				return r
			}
		case <-late:
			t.Fatalf("no %v came", code)
		}
	}
}

// A waiter whose connection ends with FIN or RST does not keep the lock from the next waiter, even
// if that races with the release.
func TestWaiterDisconnects(t *testing.T) {
	p := newTCPServer(t)
	key := []byte("k")
	for round := range 100 {
		reset, early := round%2 == 0, round%4 < 2
		replies := make(replyChan, 20)
		holder := p.server.node.Open(locks.Origin{}, replies)
		holder.Do([]locks.Command{{Op: locks.OpAcquire, Flags: locks.Contended, Key: key}})
		held := replies.expect(t, locks.Granted)
		waiter := p.dial(postRequest("/v1/acquire?key=k&lease=0.05"))
		replies.expect(t, locks.ContendedPush) // the request is queued
		next := make(replyChan, 20)
		second := p.server.node.Open(locks.Origin{}, next)
		second.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})

		if reset {
			waiter.SetLinger(0)
		}
		release := []locks.Command{{Op: locks.OpRelease, Key: key, Token: held.Token}}
		if early {
			waiter.Close()
			<-p.handlerDone
			if v, _, _ := p.server.node.View(key, 1, 5); v.WaitersTotal != 1 {
				t.Fatalf("round %d: %d wait", round, v.WaitersTotal)
			}
			holder.Do(release)
		} else {
			// Race the disconnect with the release. If the grant was already written to the socket,
			// its short lease ends it.
			done := make(chan struct{})
			go func() { waiter.Close(); close(done) }()
			holder.Do(release)
			<-done
			<-p.handlerDone
		}
		got := next.expect(t, locks.Granted)
		second.Do([]locks.Command{{Op: locks.OpRelease, Key: key, Token: got.Token}})
		second.Close()
		holder.Close()
	}
}

// A waiting client that half-closes but still reads, as nc does at the end of its input, gets a
// 400. An empty 200 would look like a grant to a script.
func TestHalfClosedWhileWaiting(t *testing.T) {
	p := newTCPServer(t)
	key, replies := []byte("k"), make(replyChan, 20)
	holder := p.server.node.Open(locks.Origin{}, replies)
	defer holder.Close()
	holder.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})
	replies.expect(t, locks.Granted)
	for _, ticket := range []string{"", "&ticket=0000000000000000000000000000000a"} {
		waiter := p.dial(postRequest("/v1/acquire?lease=30&key=k" + ticket))
		if err := waiter.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if status, body := p.readResponse(waiter); status != http.StatusBadRequest || !strings.Contains(body, "keep it open") {
			t.Errorf("%q: %d %s", ticket, status, body)
		}
		waiter.Close()
	}
}

// A half-closed client gets the real result of an operation that does not wait.
func TestHalfClosedOperation(t *testing.T) {
	s := newServer(t, Config{}, nil)
	ctx, hangUp := context.WithCancel(t.Context())
	hangUp()
	for range 30 { // repeat, because select picks at random among ready cases
		rec := httptest.NewRecorder()
		s.Handler().ServeHTTP(rec, httptest.NewRequestWithContext(ctx, "POST", "http://localhost/v1/release?key=k&token=8", nil))
		if rec.Code != http.StatusConflict {
			t.Fatalf("%d %s", rec.Code, rec.Body)
		}
	}
}

// A body of 100 MiB is rejected with a 413 without being read in full.
func TestHugeBody(t *testing.T) {
	p := newTCPServer(t)
	for _, framing := range []string{"Content-Length: 104857600\r\n", "Transfer-Encoding: chunked\r\n"} {
		nc := p.dial("POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n" + framing + "\r\n")
		if strings.HasPrefix(framing, "T") {
			io.WriteString(nc, "6400000\r\n"+strings.Repeat(" ", params.MaxBytes+1))
		}
		if status, body := p.readResponse(nc); status != http.StatusRequestEntityTooLarge {
			t.Errorf("%d %s", status, body)
		}
		nc.Close()
	}
}

// A response sent before the whole request is read is followed by a FIN, not a reset, which would
// make a client that is still sending lose it.
func TestEarlyResponseIsNotReset(t *testing.T) {
	p := newTCPServer(t)
	p.wantCleanClose("POST /v1/acquire?lease=30&key="+strings.Repeat("k", 4*maxHeaderBytes)+" HTTP/1.1\r\nHost: localhost\r\n\r\n", "431")
	p.wantCleanClose("POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 999999\r\n\r\n"+
		strings.Repeat(" ", 2*params.MaxBytes), "413")
	newTCPServerAtLimit(t, node.LimitConnections).wantCleanClose(postRequest("/v1/acquire?lease=30&key=k"), "503")
}

// wantCleanClose sends request, reads until EOF, and checks the response's status.
func (p *tcpServer) wantCleanClose(request, status string) {
	p.t.Helper()
	nc := p.dial(request)
	defer nc.Close()
	nc.SetReadDeadline(time.Now().Add(20 * time.Second))
	if answer, err := io.ReadAll(nc); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 "+status) {
		p.t.Errorf("want %s, got %v %.80q", status, err, answer)
	}
}

// newForwardingTCPPair starts an active node and a standby that forwards to it.
func newForwardingTCPPair(t *testing.T) (active, standby *tcpServer) {
	plain := func(ln net.Listener) net.Listener { return ln }
	cfg := Config{Standby: Forward, Secrets: testClusterSecrets, Admit: func() (func(), node.Limit) { return func() {}, 0 }}
	active = newTCPServerWithConfig(t, cfg, plain)
	cfg.Peers = map[string]*url.URL{"n2": {Scheme: "http", Host: active.addr}}
	standby = newTCPServerWithConfig(t, cfg, plain)
	standby.server.activeNode = func() node.ActiveNode { return node.ActiveNode{Name: "n2", HTTP: []string{"http://" + active.addr}} }
	return active, standby
}

// A forwarded release takes effect even if the client disconnects before the response.
func TestForwardedRelease(t *testing.T) {
	active, standby := newForwardingTCPPair(t)
	key, replies := []byte("k"), make(replyChan, 20)
	holder := active.server.node.Open(locks.Origin{}, replies)
	defer holder.Close()
	for round := range 50 {
		holder.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})
		held := replies.expect(t, locks.Granted)
		standby.dial(postRequest(fmt.Sprintf("/v1/release?key=k&token=%d", held.Token))).Close()
		<-standby.handlerDone
		if v, _, _ := active.server.node.View(key, 1, 1); v.HoldersTotal != 0 {
			t.Fatalf("round %d: the key is held", round)
		}
	}
}
