// Package fakeserver is a scripted lock server for client and CLI tests. It speaks the wire
// protocol in memory or over loopback, runs the real lock table, and misbehaves on request. It can
// run in a synctest bubble.
package fakeserver

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Network is an in-memory network that connects dialers to servers by address.
type Network struct {
	mu    sync.Mutex
	hosts map[string]*Server
	modes map[string]Mode
	dials []DialAttempt
}

// Mode is how an address responds to a dial.
type Mode uint8

// The modes of an address. An address without a server refuses connections.
const (
	Serving Mode = iota
	Refusing
	Dropping     // as if every packet were lost: dialling hangs
	Unresponsive // accepts connections but never responds
)

// DialAttempt records one attempt to connect.
type DialAttempt struct {
	Addr string
	At   time.Time
}

// NewNetwork returns a network without hosts.
func NewNetwork() *Network {
	return &Network{hosts: make(map[string]*Server), modes: make(map[string]Mode)}
}

// Add makes s serve addr.
func (w *Network) Add(addr string, s *Server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts[addr] = s
}

// SetMode changes how addr responds to later dials.
func (w *Network) SetMode(addr string, m Mode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.modes[addr] = m
}

// Dials returns every attempt so far.
func (w *Network) Dials() []DialAttempt {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]DialAttempt(nil), w.dials...)
}

// Dial is a client.Dialer.
func (w *Network) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	w.mu.Lock()
	s, mode := w.hosts[addr], w.modes[addr]
	w.dials = append(w.dials, DialAttempt{Addr: addr, At: time.Now()})
	if mode == Dropping {
		w.mu.Unlock()
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	// Accepting under the mutex ensures that a CutAll after SetMode or Add finds every earlier dial.
	defer w.mu.Unlock()
	if s == nil || mode == Refusing {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	near, far := net.Pipe()
	s.accept(far, mode == Unresponsive)
	return near, nil
}

// Listen serves s on a free loopback port until stop is called. It is for examples, which have no
// testing.TB.
func (s *Server) Listen() (addr string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s.wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			s.accept(nc, false)
		}
	})
	return l.Addr().String(), func() {
		l.Close()
		s.CutAll()
		s.Wait()
	}
}

// Start serves on a free loopback port until the test ends.
func (s *Server) Start(t testing.TB) (addr string) {
	addr, stop := s.Listen()
	t.Cleanup(stop)
	return addr
}

// Serve serves nc in the background.
func (s *Server) Serve(nc net.Conn) { s.accept(nc, false) }
