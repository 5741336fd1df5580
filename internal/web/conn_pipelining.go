package web

import (
	"errors"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// HTTP pipelining lets a client send requests before it has read the previous responses. Few
// clients use it, but a few connections that pipeline continuously can saturate all CPUs and delay
// other clients' locks. A connection that pipelines many requests therefore pauses before each
// further read. Such connections pause one at a time, so that together they use a fraction of one
// CPU.
const (
	pipelineThreshold      = 10                    // responses between two reads; 1 without pipelining
	pipelinePause          = 10 * time.Millisecond // before each throttled read
	pipelineReadBytes      = 1 << 10               // per throttled read: up to 25 requests, 1 to 2 ms of work
	maxPipelineWaiters     = 100                   // waiting connections (one second of pauses); more get a 503
	maxPipelineRejectDelay = 5 * time.Second       // longest delay before that 503
)

// pipelineLimiter serializes the pauses of connections that pipeline heavily.
type pipelineLimiter struct {
	semaphore   chan struct{} // semaphore of capacity 1
	waiterCount atomic.Int32
}

// wait pauses the caller in its turn. If the queue is full it returns false, but only after about
// as long as queueing would have taken. Otherwise rejected clients could reconnect immediately,
// have their first requests served, and saturate the CPUs anyway.
func (l *pipelineLimiter) wait() bool {
	defer l.waiterCount.Add(-1)
	if n := l.waiterCount.Add(1); n > maxPipelineWaiters {
		time.Sleep(min(time.Duration(n)*pipelinePause, maxPipelineRejectDelay))
		return false
	}
	l.semaphore <- struct{}{}
	time.Sleep(pipelinePause)
	<-l.semaphore
	return true
}

// rejectExcessPipelining is middleware that responds with a 503 and closes the connection if it
// found the pipeline limiter's queue full.
func (s *Server) rejectExcessPipelining(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connContextKey{}).(*trackedConn); !ok || !c.overPipelineLimit.Load() {
			next.ServeHTTP(w, r)
			return
		}
		s.node.NoteLimit(node.LimitPipelined, r.RemoteAddr)
		setSecureHeaders(w.Header())
		w.Header().Set("Connection", "close")
		reply.Send(w, r, reply.Fail(reply.Unavailable, "too many connections use HTTP pipelining: wait for each response"))
	})
}

// onConnState is the http.Server.ConnState hook.
func (s *Server) onConnState(nc net.Conn, state http.ConnState) {
	s.unusedConns.onConnState(nc, state)
	if c, ok := unwrapTLS(nc).(*trackedConn); ok {
		c.header.onConnState(state)
		if state == http.StateIdle || state == http.StateHijacked {
			c.established.Store(true)
		}
		if state == http.StateIdle {
			c.responsesSinceRead.Add(1)
		}
	}
}

// Read reads from the client. It throttles heavy pipelining and crowds, charges header memory, and
// checks the first byte for a wrong protocol. TLS, WebSockets and the tunnel all read through it.
func (c *trackedConn) Read(p []byte) (int, error) {
	// net/http reads in the background during a request, which must not restart the count. That read
	// asks for one byte or, through TLS, usually ends without any.
	if len(p) > 1 && c.responsesSinceRead.Load() > pipelineThreshold {
		c.responsesSinceRead.Store(0)
		if !c.limiter.wait() {
			c.overPipelineLimit.Store(true)
		}
		p = p[:min(len(p), pipelineReadBytes)]
	}
	n, err := c.stream.Read(p)
	c.header.add(n)
	if n > 1 {
		c.responsesSinceRead.Store(0)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) { // net/http ends a read that way after each request
		c.passTurnstile()
	}
	if n > 0 && c.wrongPortResponse != nil {
		if end := c.rejectWrongProtocol(p[0]); end != nil {
			return 0, end
		}
	}
	return n, err
}
