package web

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// HTTP lets a client send its next requests before it has the answers to the last. Hardly
// any does, and one that did so without end on four connections kept all processors busy:
// p99 of a lock was 29 ms, and is 4 now. So a connection that has sent many requests at once has
// to wait before more are read from it, and such connections wait one after the other: all
// together have a part of one processor.
const (
	pipelinedMany  = 10                    // answers since the last read: who waits for each comes to one
	pipelinedPause = 10 * time.Millisecond // before each read of
	pipelinedBytes = 1 << 10               // at most: up to 25 requests, a millisecond or two
	pipelinedLine  = 100                   // connections that wait, a second in all: one more is told to come again
	pipelinedLate  = 5 * time.Second       // at most, until it is told
)

// line is where who sends many requests at once waits for his turn.
type line struct {
	turn    chan struct{} // one slot
	waiting atomic.Int32
}

// wait returns false where the line is too long, and not before a turn would have come:
// who comes again at once has his first requests answered, and a few dozen who did so kept
// the processors as busy as without a line (p99 of a lock 1 ms, with them 200).
func (l *line) wait() bool {
	defer l.waiting.Add(-1)
	if n := l.waiting.Add(1); n > pipelinedLine {
		time.Sleep(min(time.Duration(n)*pipelinedPause, pipelinedLate))
		return false
	}
	l.turn <- struct{}{}
	time.Sleep(pipelinedPause)
	<-l.turn
	return true
}

// refuseCrowd answers the next request of a connection that found the line too long, and ends it.
func (s *Server) refuseCrowd(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*admitted); !ok || !c.crowded.Load() {
			next.ServeHTTP(w, r)
			return
		}
		s.node.NoteLimit(node.LimitPipelined, r.RemoteAddr)
		setSecureHeaders(w.Header())
		w.Header().Set("Connection", "close")
		reply.Send(w, r, reply.Fail(reply.Unavailable, "too many connections use HTTP pipelining: wait for each response"))
	})
}

// follow is http.Server.ConnState.
func (s *Server) follow(nc net.Conn, state http.ConnState) {
	s.newConns.follow(nc, state)
	if c, ok := inner(nc).(*admitted); ok {
		c.header.follow(state)
		if state == http.StateIdle {
			c.answers.Add(1)
		}
	}
}

// Read reads what the client has sent, not at once where that is too much.
func (c *admitted) Read(p []byte) (int, error) {
	if c.answers.Swap(0) > pipelinedMany {
		if !c.pipelined.wait() {
			c.crowded.Store(true)
		}
		p = p[:min(len(p), pipelinedBytes)]
	}
	n, err := c.Conn.Read(p)
	c.header.add(n)
	if n > 0 && c.wrongPort != nil {
		if end := c.refuseWrongPort(p[0]); end != nil {
			return 0, end
		}
	}
	return n, err
}
