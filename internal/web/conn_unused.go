package web

import (
	"net"
	"net/http"
	"sync"
)

// unusedConns tracks connections that have not sent a request yet, so that shutdown can close them.
// Clients open connections in advance, and net/http's Shutdown would wait five seconds for their
// first request.
type unusedConns struct {
	mu      sync.Mutex // guards the fields below
	conns   map[net.Conn]struct{}
	closing bool
}

// onConnState tracks nc while it is in StateNew.
func (u *unusedConns) onConnState(nc net.Conn, state http.ConnState) {
	if state == http.StateIdle { // already removed on StateActive
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if state != http.StateNew {
		delete(u.conns, nc)
		return
	}
	if u.closing {
		nc.Close()
		return
	}
	if u.conns == nil {
		u.conns = make(map[net.Conn]struct{})
	}
	u.conns[nc] = struct{}{}
}

// closeAll closes the unused connections, and any that are accepted later.
func (u *unusedConns) closeAll() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closing = true
	for nc := range u.conns {
		nc.Close()
	}
}
