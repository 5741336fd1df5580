package web

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"holdfast/internal/base/socket"
	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// peerReserveSize is how many connections are always accepted beyond the limit in case they are peers: two
// per peer, doubled for headroom.
const peerReserveSize = 32

// maxReserveSize limits each reserve.
const maxReserveSize = 1024

// admitToReserve accepts a connection that exceeds a limit, in case it is a peer's. Forwarding
// standbys open a connection for each request of a burst, so their addresses have a larger reserve. It uses the
// descriptors that an active node does not need for forwarding.
func (s *Server) admitToReserve(nc net.Conn, reached node.Limit) *trackedConn {
	reserve, size := &s.peerReserve, peerReserveSize
	if s.cfg.Standby == Forward && s.cfg.IsPeer != nil && s.cfg.IsPeer(remoteIP(nc)) && s.activeNode().Here {
		reserve, size = &s.forwarderReserve, max(s.cfg.MaxConnections, peerReserveSize)
	}
	c := &trackedConn{Conn: nc, stream: socket.Wrap(nc, nc), exceededLimit: reached}
	s.meterHeaders(c)
	if oldest := reserve.admit(c, min(size+s.cfg.SpareConnections, maxReserveSize)); oldest != nil {
		s.evict(oldest)
	}
	return c
}

// evict closes a connection of the reserve. If it can, it sends the 503 first, without reading the request.
func (s *Server) evict(c *trackedConn) {
	defer c.Close()
	if s.cfg.TLS != nil || c.answered.Swap(true) {
		return
	}
	s.logConnLimit(c.RemoteAddr().String(), c.exceededLimit)
	body := append(reply.JSON(connLimitResponse(c.exceededLimit).Body), '\n')
	res := http.Response{
		StatusCode: http.StatusServiceUnavailable, ProtoMajor: 1, ProtoMinor: 1, Close: true,
		Header: http.Header{"Retry-After": {"1"}, "Content-Type": {"application/problem+json"}},
		Body:   io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
	setSecureHeaders(res.Header)
	var raw bytes.Buffer
	res.Write(&raw)
	c.Conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)) // a safeguard: it fits the send buffer
	c.Conn.Write(raw.Bytes())
	closeWrite(c.Conn)
}

// peerReserve holds connections that exceed a limit but may come from a peer or a health probe.
// When it is full, the oldest is evicted. A peer needs its slot only until its first request is read,
// so idle clients cannot lock it out.
type peerReserve struct {
	mu    sync.Mutex // guards conns
	conns []*trackedConn
}

// admit adds a connection to the reserve. If that is full, it removes and returns the oldest.
func (r *peerReserve) admit(c *trackedConn, size int) (oldest *trackedConn) {
	c.slot.hold(func() { r.remove(c) })
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.conns) == size {
		oldest = r.conns[0]
		r.conns = slices.Delete(r.conns, 0, 1)
	}
	r.conns = append(r.conns, c)
	return oldest
}

func (r *peerReserve) remove(c *trackedConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = slices.DeleteFunc(r.conns, func(other *trackedConn) bool { return other == c })
}
