package web

import (
	"net"
	"net/http"
	"sync"
)

// newConns keeps the connections on which no request has come yet. Clients open some ahead, and net/http's Shutdown would
// wait five seconds for the first request of each.
type newConns struct {
	mu      sync.Mutex // guards what follows
	conns   map[net.Conn]struct{}
	closing bool
}

// follow is told of each change of a connection.
func (f *newConns) follow(nc net.Conn, state http.ConnState) {
	if state == http.StateIdle { // StateActive has removed it
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if state != http.StateNew {
		delete(f.conns, nc)
		return
	}
	if f.closing {
		nc.Close()
		return
	}
	if f.conns == nil {
		f.conns = make(map[net.Conn]struct{})
	}
	f.conns[nc] = struct{}{}
}

// close ends them, and those that come later.
func (f *newConns) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closing = true
	for nc := range f.conns {
		nc.Close()
	}
}
