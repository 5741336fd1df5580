package web

import (
	"crypto/tls"
	"net/netip"
	"testing"
)

var testProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001:db8:1::/48")}

// A client's address is the last one that no trusted proxy has, and never one that the client wrote.
func TestClientAddr(t *testing.T) {
	s, trustsNobody := newServer(t, Config{TrustedProxies: testProxies}, nil), newServer(t, Config{}, nil)
	for _, c := range []struct {
		socket string
		hops   []string // the X-Forwarded-For headers
		want   string
	}{
		{"10.0.0.1:1", []string{"192.0.2.1"}, "192.0.2.1"},
		{"[::ffff:10.0.0.1]:1", []string{"192.0.2.1:80"}, "192.0.2.1"},
		{"[2001:db8:1::1]:1", []string{"[2001:db8:2::1]"}, "2001:db8:2::1"},
		{"10.0.0.1:1", []string{"[::ffff:192.0.2.1]:80"}, "192.0.2.1"},
		{"10.0.0.1:1", []string{"192.0.2.1, 192.0.2.2 , 10.0.0.2,::ffff:10.0.0.3"}, "192.0.2.2"},
		{"10.0.0.1:1", []string{"192.0.2.1", "192.0.2.2", "10.0.0.2"}, "192.0.2.2"},
		{"10.0.0.1:1", []string{"192.0.2.1, unknown"}, "10.0.0.1:1"},
		{"10.0.0.1:1", []string{"10.0.0.2"}, "10.0.0.1:1"},
		{"10.0.0.1:1", nil, "10.0.0.1:1"},
		{"11.0.0.1:1", []string{"192.0.2.1"}, "11.0.0.1:1"},
		{"pipe", []string{"192.0.2.1"}, "pipe"},
	} {
		r := newRequest("GET", "/")
		r.RemoteAddr, r.Header["X-Forwarded-For"] = c.socket, c.hops
		if got, untrusted := s.clientAddr(r), trustsNobody.clientAddr(r); got != c.want || untrusted != c.socket {
			t.Errorf("%+v: got %s, and %s without trusted proxies", c, got, untrusted)
		}
	}
}

func TestClientScheme(t *testing.T) {
	s := newServer(t, Config{TrustedProxies: testProxies}, nil)
	for _, c := range []struct {
		socket, proto string
		tls           *tls.ConnectionState
		want          string
	}{
		{"10.0.0.1:1", "HTTPS", nil, "https"},
		{"11.0.0.1:1", "https", nil, "http"},
		{"10.0.0.1:1", "http", nil, "http"},
		{"10.0.0.1:1", "", nil, "http"},
		{"10.0.0.1:1", "http", &tls.ConnectionState{}, "https"},
	} {
		r := newRequest("GET", "/", "X-Forwarded-Proto", c.proto)
		if r.RemoteAddr, r.TLS = c.socket, c.tls; s.clientScheme(r) != c.want {
			t.Errorf("%+v: got %s", c, s.clientScheme(r))
		}
	}
}
