package access

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// from returns c as seen by a client at another loopback address.
func (c *cluster) from(t *testing.T, ip string) *cluster {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	return &cluster{active: c.active, standby: c.standby, http: newHTTPClient(t, dialer.DialContext)}
}

// entrance is a place where a client presents an auth token. acquire takes key with the secret if
// the interface can, and returns the response.
type entrance struct {
	name    string
	isHTTP  bool // it carries HTTP headers
	acquire func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, key string) string
}

var entrances = []entrance{
	{"native", false, func(t *testing.T, c *cluster, to *harness.Server, _ http.Header, secret, key string) string {
		nc, err := c.http.Transport.(*http.Transport).DialContext(t.Context(), "tcp", to.NativeAddr)
		check(t, err)
		return acquireNatively(harness.NewConn(t, nc), secret, key)
	}},
	{"tunnel", true, func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, key string) string {
		socket, _, err := websocket.Dial(t.Context(), "ws://"+to.HTTPAddr+"/v1/native", &websocket.DialOptions{HTTPClient: c.http, HTTPHeader: h})
		check(t, err)
		return acquireNatively(harness.NewConn(t, websocket.NetConn(context.Background(), socket, websocket.MessageBinary)), secret, key)
	}},
	{"HTTP", true, func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, key string) string {
		return c.do(t, to, "POST /v1/acquire?lease=30&key="+key, with(h, "X-Holdfast-Auth", secret)).String()
	}},
	{"WebSocket with a header", true, func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, key string) string {
		return c.exchange(t, to, with(h, "X-Holdfast-Auth", secret), fmt.Sprintf(`{"op":"acquire","lease":30,"id":1,"key":%q}`, key))
	}},
	{"WebSocket with a hello", true, func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, key string) string {
		return c.exchange(t, to, h, fmt.Sprintf(`{"op":"hello","auth":%q}`, secret), fmt.Sprintf(`{"op":"acquire","lease":30,"id":1,"key":%q}`, key))
	}},
}

var signInEntrance = entrance{"sign-in", true, func(t *testing.T, c *cluster, to *harness.Server, h http.Header, secret, _ string) string {
	return c.do(t, to, "POST /ui/login token="+secret, h).String()
}}

func acquireNatively(conn *harness.Conn, secret, key string) string {
	reply := conn.RoundTrip(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(secret)})
	if reply.Status == wire.StatusWelcome && conn.RoundTrip(harness.Try(key, 0)).Status == wire.StatusGranted {
		return "granted"
	}
	return string(reply.Message)
}

const (
	proxyIP  = "127.0.0.7"
	clientIP = "127.0.0.8"
)

// The nodes are trusted too, so that a standby which passed on a client's header would be believed.
const trustedProxies = "HOLDFAST_TRUSTED_PROXIES=127.0.0.1," + proxyIP

// Only a trusted proxy can state a client's address, and only for the hop before it.
func TestForwardedFor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false, trustedProxies)
	header := with(nil, "X-Forwarded-For", "192.0.2.1, 192.0.2.2, "+proxyIP, "X-Real-Ip", "192.0.2.3", "Forwarded", "for=192.0.2.4")
	for _, to := range []*harness.Server{c.active, c.standby} {
		for _, e := range entrances {
			for _, sender := range []string{proxyIP, clientIP} {
				key, want := fmt.Sprint("k", c.fixtures.Add(1)), sender
				if sender == proxyIP && e.isHTTP {
					want = "192.0.2.2"
				}
				response := e.acquire(t, c.from(t, sender), to, header, operator.secret(), key)
				if got := c.do(t, c.active, "GET /v1/lock?key="+key, tokenHeader(operator)).body; !strings.Contains(got, `"remote":"`+want) {
					t.Errorf("%s from %s: want the address %s after %q: %s", e.name, sender, want, response, got)
				}
			}
		}
	}
}

// Only a trusted proxy can state that a browser uses TLS, which decides its origin and its cookie.
func TestForwardedProto(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false, trustedProxies)
	for sender, believed := range map[string]bool{proxyIP: true, clientIP: false} {
		user, header := c.from(t, sender), with(nil, "X-Forwarded-Proto", "https")
		cookie := user.do(t, c.active, "POST /ui/login token="+operator.secret(), header).header.Get("Set-Cookie")
		if strings.Contains(cookie, "; Secure") != believed || !strings.Contains(cookie, "; HttpOnly") {
			t.Errorf("from %s: the cookie is %q", sender, cookie)
		}
		got := user.do(t, c.active, "POST /ui/logout", with(header, "Origin", "https://"+c.active.HTTPAddr))
		if strings.Contains(got.body, "cross-origin") == believed {
			t.Errorf("from %s, with an https origin: %v", sender, got)
		}
	}
}

// Every entrance counts guesses for the client's real address. After 20 it is blocked, except for a
// token that it has used before. Other addresses are not affected.
func TestGuesses(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, false, trustedProxies)
	for i, to := range []*harness.Server{c.active, c.standby} {
		for j, e := range append([]entrance{signInEntrance}, entrances...) {
			guesser, neighbour := c.from(t, fmt.Sprintf("127.1.%d.%d", i, j+1)), c.from(t, fmt.Sprintf("127.2.%d.%d", i, j+1))
			try := func(user *cluster, secret string) (accepted, blocked bool) {
				n := c.fixtures.Add(1)
				got := e.acquire(t, user, to, with(nil, "X-Forwarded-For", fmt.Sprint("2001:db8:", n, "::1")), secret, fmt.Sprint("k", n))
				return strings.Contains(got, "granted") || strings.HasPrefix(got, "303 "), strings.Contains(got, "oo many")
			}
			known, unused := operator.secret(), credential{"bob", "operate", "all"}.secret()
			try(guesser, known)
			// One more guess is allowed every ten seconds, which a slow run may get.
			guesses := 0
			for blocked := false; !blocked && guesses < 30; guesses++ {
				_, blocked = try(guesser, fmt.Sprint("guess", guesses))
			}
			if guesses <= 20 || guesses == 30 {
				t.Errorf("%s: blocked at guess %d", e.name, guesses)
			}
			knownAccepted, _ := try(guesser, known)
			neighbourAccepted, _ := try(neighbour, unused)
			if !knownAccepted || !neighbourAccepted {
				t.Errorf("%s: the known token is accepted: %t, and another address: %t", e.name, knownAccepted, neighbourAccepted)
			}
		}
	}
}
