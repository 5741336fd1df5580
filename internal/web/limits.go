package web

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const (
	viewBytes   = 16 << 20 // of the buffer limit, for each view that is computed at a time
	minViews    = 4
	viewTimeout = 2 * time.Second // in the queue for a view

	headerOverhead = 80 // the memory of a parsed header field besides its text
	headerGrowth   = 20 // the memory for a byte of a header that has only the shortest fields
	helloGrowth    = 2  // the memory for a byte of a TLS hello
)

var longAgo = time.Unix(1, 0)

// partialHeader counts a request header towards the buffer limit while net/http reads it. Then countRequest takes over.
type partialHeader struct {
	buffer   *node.Buffer // nil: the connection is in the reserve, which is small
	complete atomic.Bool
	bytes    atomic.Int64
	greeting atomic.Bool // the client's TLS hello is not answered yet, so no header can have begun
}

// add notes that n bytes were read from the connection.
func (h *partialHeader) add(n int) {
	if h.buffer == nil || h.complete.Load() {
		return
	}
	growth := headerGrowth
	if h.greeting.Load() {
		growth = helloGrowth
	}
	h.buffer.Set(int(h.bytes.Add(int64(growth * n))))
}

func (h *partialHeader) follow(state http.ConnState) {
	if h.buffer != nil {
		h.complete.Store(state != http.StateNew && state != http.StateIdle)
		h.bytes.Store(0)
		h.buffer.Set(0)
		if state == http.StateClosed || state == http.StateHijacked {
			h.buffer.Close()
		}
	}
}

// newBuffer accounts for memory that r holds. Eviction fails its reads and writes, which closes the connection.
func (s *Server) newBuffer(w http.ResponseWriter, r *http.Request) *node.Buffer {
	return s.node.NewBuffer(r.RemoteAddr, func() {
		conn := http.NewResponseController(w)
		conn.SetWriteDeadline(longAgo)
		conn.SetReadDeadline(longAgo)
	})
}

// countRequest counts the header and body of a request towards the buffer limit until it is answered.
func (s *Server) countRequest(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := len(r.RequestURI)
		for name, values := range r.Header {
			for _, v := range values {
				size += headerOverhead + len(name) + len(v)
			}
		}
		if r.ContentLength < 0 || int64(size)+2*min(r.ContentLength, params.MaxBytes) > node.FreeBufferBytes {
			buffer := s.newBuffer(w, r)
			defer buffer.Close()
			buffer.Set(size)
			r.Body = countedBody{buffer.Reader(r.Body, size), r.Body}
		}
		next.ServeHTTP(w, r)
	})
}

type countedBody struct {
	io.Reader
	io.Closer
}

// limitViews limits how many views are computed at a time, and counts their responses towards the buffer
// limit until they are written. A view never waits for its client in a slot, so slow clients cannot occupy the slots.
func (s *Server) limitViews(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead { // an action on the dashboard
			next.ServeHTTP(w, r)
			return
		}
		if r.ContentLength != 0 {
			if refusal := params.Preload(w, r); refusal != nil {
				reply.Send(w, r, refusal)
				return
			}
		}
		res := s.computeView(next, w.Header(), r)
		if res == nil {
			s.node.NoteLimit(node.LimitViews, s.remote(r))
			setting := node.LimitViews.Setting()
			reply.Send(w, r, reply.FailWith(reply.Limit, "too many views are being computed: retry, or raise "+setting,
				reply.Facts{Limit: "views", Setting: setting}).With("Retry-After", "1"))
			return
		}
		buffer := s.newBuffer(w, r)
		defer buffer.Close()
		buffer.Set(res.body.Cap())
		w.WriteHeader(res.status)
		w.Write(res.body.Bytes()) // an error is the client's
	})
}

// computeView runs view once a slot is free. It returns nil if none is within viewTimeout.
func (s *Server) computeView(view http.Handler, header http.Header, r *http.Request) *bufferedResponse {
	select {
	case s.views <- struct{}{}:
	case <-time.After(viewTimeout):
		return nil
	}
	defer func() { <-s.views }()
	res := &bufferedResponse{header: header, status: http.StatusOK}
	view.ServeHTTP(res, r)
	return res
}

// bufferedResponse is an http.ResponseWriter that writes to memory.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (b *bufferedResponse) Header() http.Header         { return b.header }
func (b *bufferedResponse) WriteHeader(status int)      { b.status = status }
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }
