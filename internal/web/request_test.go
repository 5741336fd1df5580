package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// FuzzRequest sends arbitrary requests. Every response must conform to the OpenAPI document, and
// none may be a 500.
func FuzzRequest(f *testing.F) {
	f.Add("POST", "/v1/acquire", "", "application/json", `{"key":"k","wait":0.001,"lease":1}`, "")
	f.Add("POST", "/v1/acquire", "key=k&try=1", "", "", "text/plain")
	f.Add("POST", "/v1/release", "", "application/x-www-form-urlencoded", "key=k&token=1", "")
	f.Add("POST", "/v1/release", "", formType+"; charset=latin1", "key=k%41&ticket=00112233445566778899aabbccddeeff", "")
	f.Add("POST", "/v1/acquire", "", multipartType, formPart("key", "", "k")+formPart("slots", "Content-Type: text/plain; charset=ascii\r\n", "4.0")+"--b--", "")
	f.Add("POST", "/v1/extend", "key=k&token=9&lease=1h", "", "", "*/*")
	f.Add("POST", "/v1/cancel", "key=k&ticket=00112233445566778899aabbccddeeff", "", "", "text/*;q=0.3")
	f.Add("GET", "/v1/lock", "key=k&waiters=3", "", "", "")
	f.Add("GET", "/v1/locks", "sort=lease&order=desc&limit=2&cursor=BWxlYXNlAQiAqbiClQEAA2EvMg", "", "", "")
	f.Add("HEAD", "/problems/limit", "", "", "", "")
	f.Add("PUT", "/readyz", "verbose", "", "", "")
	s := newServer(f, Config{}, nil)
	s.EndPolls() // so that an acquire never waits
	f.Fuzz(func(t *testing.T, method, path, query, kind, body, accept string) {
		r := &http.Request{
			Method: method, URL: &url.URL{Path: path, RawQuery: query}, Host: "localhost", RemoteAddr: "192.0.2.1:1",
			Header: http.Header{"Content-Type": {kind}, "Accept": {accept}},
			Body:   io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
		}
		rec := httptest.NewRecorder()
		openAPIContract.Handler(t, s.Handler()).ServeHTTP(rec, r)
		if rec.Code == http.StatusInternalServerError {
			t.Fatal(rec.Body.String())
		}
	})
}
