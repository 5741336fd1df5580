package web

import (
	"net"
	"slices"
	"sync"

	"holdfast/internal/base/socket"
	"holdfast/internal/node"
)

// peerReserveSize is how many connections are accepted beyond the limit in case they are peers: two
// per peer, doubled for headroom.
const peerReserveSize = 32

// maxForwarderReserve limits the reserve for the addresses of forwarding standbys, which open a connection
// for each request of a burst.
const maxForwarderReserve = 1024

// admitToReserve accepts a connection that exceeds a limit, in case it is a peer's. A node that can
// forward has a descriptor for that per connection, and the larger reserve uses those while it is active.
func (s *Server) admitToReserve(nc net.Conn, reached node.Limit) *trackedConn {
	isForwarder := s.cfg.Standby == Forward && s.cfg.IsPeer != nil && s.cfg.IsPeer(remoteIP(nc))
	if !isForwarder || !s.activeNode().Here {
		return s.peerReserve.admit(nc, reached, peerReserveSize)
	}
	size := min(max(s.cfg.MaxConnections, peerReserveSize), maxForwarderReserve)
	c := s.forwarderReserve.admit(nc, reached, size)
	s.meterHeaders(c)
	return c
}

// peerReserve holds connections that exceed a limit but may come from a peer or a health probe.
// When it is full, the oldest is closed. A peer needs its slot only until its first request is read,
// so idle clients cannot lock it out.
type peerReserve struct {
	mu    sync.Mutex // guards conns
	conns []*trackedConn
}

// admit adds a connection to the reserve, and closes the oldest one if the reserve is full.
func (r *peerReserve) admit(nc net.Conn, reached node.Limit, size int) *trackedConn {
	c := &trackedConn{Conn: nc, stream: socket.Wrap(nc, nc), exceededLimit: reached}
	c.slot.hold(func() { r.remove(c) })
	r.mu.Lock()
	var oldest *trackedConn
	if len(r.conns) == size {
		oldest = r.conns[0]
		r.conns = slices.Delete(r.conns, 0, 1)
	}
	r.conns = append(r.conns, c)
	r.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	return c
}

func (r *peerReserve) remove(c *trackedConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = slices.DeleteFunc(r.conns, func(other *trackedConn) bool { return other == c })
}
