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
	bufferBytesPerView = 16 << 20 // one view (read-only query or page) may run per this much buffer limit
	minViewSlots       = 4
	viewSlotTimeout    = 2 * time.Second // how long a request waits for a view slot

	headerFieldOverhead  = 80 // bytes of memory per parsed header field, besides its text
	headerMemoryFactor   = 20 // worst-case bytes of memory per byte of header
	tlsHelloMemoryFactor = 2  // bytes of memory per byte of TLS ClientHello
)

var expiredDeadline = time.Unix(1, 0)

// headerMeter charges a request header to the buffer limit while net/http is still reading it.
// After that, chargeRequestMemory takes over.
type headerMeter struct {
	buffer         *node.Buffer
	headerComplete atomic.Bool
	chargedBytes   atomic.Int64
	inTLSHello     atomic.Bool // the TLS ClientHello is unanswered, so the bytes read are not a header
}

// meterHeaders starts the headerMeter of a new connection.
func (s *Server) meterHeaders(c *trackedConn) {
	c.header.buffer = s.node.NewBuffer(c.RemoteAddr().String(), func() { c.Conn.SetDeadline(expiredDeadline) })
	c.header.inTLSHello.Store(s.cfg.TLS != nil)
}

// add charges for n bytes read from the connection.
func (h *headerMeter) add(n int) {
	if h.headerComplete.Load() {
		return
	}
	growth := headerMemoryFactor
	if h.inTLSHello.Load() {
		growth = tlsHelloMemoryFactor
	}
	h.buffer.Set(int(h.chargedBytes.Add(int64(growth * n))))
}

func (h *headerMeter) onConnState(state http.ConnState) {
	h.headerComplete.Store(state != http.StateNew && state != http.StateIdle)
	h.chargedBytes.Store(0)
	h.buffer.Set(0)
	if state == http.StateClosed || state == http.StateHijacked {
		h.buffer.Close()
	}
}

// newBuffer returns a buffer that accounts for memory held by r. Evicting it fails r's reads and
// writes, which closes the connection.
func (s *Server) newBuffer(w http.ResponseWriter, r *http.Request) *node.Buffer {
	return s.node.NewBuffer(r.RemoteAddr, func() {
		conn := http.NewResponseController(w)
		conn.SetWriteDeadline(expiredDeadline)
		conn.SetReadDeadline(expiredDeadline)
	})
}

// chargeRequestMemory is middleware that charges a request's header and body to the buffer limit
// until the handler returns.
func (s *Server) chargeRequestMemory(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := len(r.RequestURI)
		for name, values := range r.Header {
			for _, v := range values {
				size += headerFieldOverhead + len(name) + len(v)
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

// limitViews is middleware that limits how many views (read-only queries and pages) are computed
// concurrently, and charges their responses to the buffer limit until they are written. No client
// I/O happens while a slot is held, so slow clients cannot occupy the slots.
func (s *Server) limitViews(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead { // an action on the dashboard
			next.ServeHTTP(w, r)
			return
		}
		if r.ContentLength != 0 {
			if errResp := params.Preload(w, r); errResp != nil {
				reply.Send(w, r, errResp)
				return
			}
		}
		res := s.computeView(next, w.Header(), r)
		if res == nil {
			s.node.NoteLimit(node.LimitViews, s.clientAddr(r))
			setting := node.LimitViews.Setting()
			reply.Send(w, r, reply.FailWith(reply.Limit, "too many views are being computed: retry, or raise "+setting,
				reply.Extensions{Limit: "views", Setting: setting}).With("Retry-After", "1"))
			return
		}
		buffer := s.newBuffer(w, r)
		defer buffer.Close()
		buffer.Set(res.body.Cap())
		w.WriteHeader(res.status)
		w.Write(res.body.Bytes()) // a write error means that the client is gone
	})
}

// computeView runs view once a slot is free. It returns nil if no slot is free within
// viewSlotTimeout.
func (s *Server) computeView(view http.Handler, header http.Header, r *http.Request) *bufferedResponse {
	select {
	case s.viewSlots <- struct{}{}:
	case <-time.After(viewSlotTimeout):
		return nil
	}
	defer func() { <-s.viewSlots }()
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
