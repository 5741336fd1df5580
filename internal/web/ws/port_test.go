package ws

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// port serves WebSockets without authentication. It is its own listener, for pipes.
type port struct {
	server *Server
	node   *node.Node
	http   *http.Server
	conns  chan net.Conn
}

// newPort is for a synctest bubble, whose clock it moves into the range of tokens.
func newPort(t *testing.T, cfg Config) *port {
	return newPortOf(t, cfg, node.Config{Name: "n1"})
}

func newPortOf(t testing.TB, cfg Config, nc node.Config) *port {
	time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
	nc.Table = locks.DefaultConfig()
	n, err := node.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Node, cfg.Log = n, slog.New(slog.DiscardHandler)
	p := &port{server: New(cfg), node: n, conns: make(chan net.Conn)}
	p.http = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.server.Serve(w, r, Client{Active: func() *Address { return nil }})
	})}
	var running sync.WaitGroup
	running.Go(func() { n.Run(t.Context()) })
	running.Go(func() { p.http.Serve(p) })
	t.Cleanup(func() { p.shutdown(); running.Wait() })
	time.Sleep(time.Millisecond) // time 0 means "never" in the table
	return p
}

func (p *port) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	p.http.Close()
	p.server.Shutdown(ctx)
}

func (p *port) Accept() (net.Conn, error) {
	if nc, open := <-p.conns; open {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (p *port) Close() error   { close(p.conns); return nil }
func (p *port) Addr() net.Addr { return &net.TCPAddr{} }

func (p *port) pipe() (net.Conn, error) {
	near, far := net.Pipe()
	p.conns <- far
	return near, nil
}

// tcp connects over loopback, outside a bubble.
func (p *port) tcp() (net.Conn, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer ln.Close()
	near, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		return nil, err
	}
	far, err := ln.Accept()
	if err == nil {
		p.conns <- far
	}
	return near, err
}

func (p *port) holders(key string) int {
	v, _, _ := p.node.View([]byte(key), 10, 10)
	return v.HoldersTotal
}

// watcher is a sink that keeps every reply.
type watcher chan locks.Reply

func (w watcher) Push(r *locks.Reply) { w <- *r }
func (w watcher) Flush()              {}

// nextGrant skips to the next grant and returns its token.
func (w watcher) nextGrant() locks.Token {
	for {
		if r := <-w; r.Code == locks.Granted {
			return r.Token
		}
	}
}

var tokenTold = regexp.MustCompile(`"token":([0-9]+)`)
