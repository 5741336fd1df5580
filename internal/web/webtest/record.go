package webtest

import (
	"bytes"
	"io"
	"net/http"
	"testing"
)

// Handler wraps h and reports to t every response that violates the OpenAPI document. Requests for
// which h writes no response are not checked.
func (c *Contract) Handler(t testing.TB, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var sent bytes.Buffer
		// Copy the request: net/http inspects the original's Body to decide what to do with unread
		// input.
		r = r.WithContext(r.Context())
		r.Body = readCloser{io.TeeReader(r.Body, &sent), r.Body}
		rec := &recordingWriter{ResponseWriter: w}
		h.ServeHTTP(rec, r)
		if rec.status == 0 {
			return
		}
		x := &Exchange{
			Method: r.Method, Path: r.URL.Path, Query: r.URL.RawQuery,
			RequestType: r.Header.Get("Content-Type"), RequestBody: sent.Bytes(),
			Status: rec.status, Header: rec.header, Body: rec.body.Bytes(),
		}
		c.report(t, x)
	})
}

type readCloser struct {
	io.Reader
	io.Closer
}

// recordingWriter records what a handler writes, whether or not it reaches the client.
type recordingWriter struct {
	http.ResponseWriter
	status int
	header http.Header
	body   bytes.Buffer
}

func (r *recordingWriter) WriteHeader(status int) {
	if r.status == 0 {
		r.status, r.header = status, r.Header().Clone()
	}
	r.ResponseWriter.WriteHeader(status)
}

func (r *recordingWriter) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	r.body.Write(b)
	return r.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (r *recordingWriter) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// Transport wraps next and reports to t every response that violates the OpenAPI document, for
// black-box tests of a server. It buffers each request body, because next may still be sending it
// when the response arrives, and each response body.
func (c *Contract) Transport(t testing.TB, next http.RoundTripper) http.RoundTripper {
	return roundTripperFunc(func(r *http.Request) (*http.Response, error) {
		var sent []byte
		if r.Body != nil {
			var err error
			if sent, err = io.ReadAll(r.Body); err != nil {
				return nil, err
			}
			r.Body.Close()
			r = r.Clone(r.Context())
			r.Body = io.NopCloser(bytes.NewReader(sent))
		}
		res, err := next.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil {
			return nil, err
		}
		res.Body = io.NopCloser(bytes.NewReader(body))
		x := &Exchange{
			Method: r.Method, Path: r.URL.Path, Query: r.URL.RawQuery,
			RequestType: r.Header.Get("Content-Type"), RequestBody: sent,
			Status: res.StatusCode, Header: res.Header, Body: body,
		}
		c.report(t, x)
		return res, nil
	})
}

type roundTripperFunc func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripperFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
