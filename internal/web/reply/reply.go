// Package reply builds and writes the responses of the HTTP and WebSocket APIs.
//
// A handler returns a Response from OK, Fail or ErrorFor. Send writes it as JSON or as one line of
// text, according to the Accept header.
package reply

import (
	"errors"
	"net/http"
	"strconv"
	"sync"

	"holdfast/internal/web/basepath"
)

// Response is the result of a request, before a format is chosen.
type Response struct {
	Status       int
	Body         any    // the JSON form
	Plain        string // the text form
	extraHeaders [][2]string
}

// OK returns a 200 response.
func OK(body any, plain string) *Response {
	return &Response{Status: http.StatusOK, Body: body, Plain: plain}
}

// With adds a header to res and returns res.
func (res *Response) With(name, value string) *Response {
	res.extraHeaders = append(res.extraHeaders, [2]string{name, value})
	return res
}

// Problem returns the body of an error response, and nil for any other.
func (res *Response) Problem() *Problem {
	p, _ := res.Body.(*Problem)
	return p
}

// Send writes and flushes res. An error means that the response was not completely written to the
// socket.
func Send(w http.ResponseWriter, r *http.Request, res *Response) error {
	h := w.Header()
	for _, field := range res.extraHeaders {
		h.Set(field[0], field[1])
	}
	h["Cache-Control"] = cacheControlNoStore
	switch {
	case WantsPlain(r):
		return Write(w, res.Status, textPlain, []byte(res.Plain+"\n"))
	case res.Problem() != nil:
		p := *res.Problem()
		p.Type = basepath.Add(r.Context(), p.Type)
		return Write(w, res.Status, "application/problem+json", append(JSON(p), '\n'))
	}
	if result, ok := res.Body.(*Result); ok {
		b := resultBufferPool.Get().(*[]byte)
		defer resultBufferPool.Put(b)
		*b = append(result.Append((*b)[:0]), '\n')
		return Write(w, res.Status, "application/json", *b)
	}
	return Write(w, res.Status, "application/json", append(JSON(res.Body), '\n'))
}

var resultBufferPool = sync.Pool{New: func() any { return new([]byte) }}

var cacheControlNoStore = []string{"no-store"}

const textPlain = "text/plain; charset=utf-8"

// Write sends a whole body with its length and flushes it.
func Write(w http.ResponseWriter, status int, contentType string, body []byte) error {
	h := w.Header()
	values := []string{contentType, strconv.Itoa(len(body))} // one allocation for both
	h["Content-Type"], h["Content-Length"] = values[:1:1], values[1:]
	w.WriteHeader(status)
	if _, err := w.Write(body); err != nil {
		return err
	}
	if err := http.NewResponseController(w).Flush(); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}
