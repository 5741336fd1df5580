package access

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/replica/link"
	"holdfast/internal/test/harness"
)

// with returns a copy of h with more headers, given as names and values.
func with(h http.Header, more ...string) http.Header {
	all := http.Header{}
	maps.Copy(all, h)
	for pair := range slices.Chunk(more, 2) {
		all.Set(pair[0], pair[1])
	}
	return all
}

// testRoute sends op with each refused header, which must get the refusal and change nothing, and
// then with the allowed one.
func (c *cluster) testRoute(t *testing.T, to *harness.Server, op operation, allowed http.Header, refusal string, refused ...http.Header) {
	t.Helper()
	f := c.fixtureFor(t, op)
	before := f.stateFor(t, op)
	for _, header := range refused {
		if got := c.do(t, to, f.fill(op.request), header); got.status/100 != 4 || !strings.Contains(got.body, refusal) {
			t.Errorf("%s with %v: got %.300v, want %q", op.request, header, got, refusal)
		}
	}
	if after := f.stateFor(t, op); after != before {
		t.Errorf("%s changed\n%sto\n%s", op.request, before, after)
	}
	if got := c.do(t, to, f.fill(op.request), allowed).String(); !strings.Contains(got, f.fill(op.success)) {
		t.Errorf("%s with %v: got %.300q, want %q", op.request, allowed, got, op.success)
	}
}

const trustedOrigin = "https://trusted.test"

// foreignOrigins returns origins that narrowly miss a node's own and the trusted one.
func foreignOrigins(n *harness.Server) []string {
	_, port, _ := net.SplitHostPort(n.HTTPAddr)
	return []string{
		"https://" + n.HTTPAddr, "http://localhost:" + port, "http://127.0.0.1:1", "null",
		"http://trusted.test", trustedOrigin + ":8443", trustedOrigin + ".other.test", "https://sub.trusted.test",
	}
}

// A page can make a change only from the node's own origin or a trusted one, although its browser
// sends the cookie.
func TestChangesFromOtherOrigins(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, false, "HOLDFAST_TRUSTED_ORIGINS="+trustedOrigin)
	signIn := signInOperation
	signIn.request += " token=" + operator.secret()
	for _, to := range []*harness.Server{c.active, c.standby} {
		for _, op := range append(slices.Clone(httpOperations), signIn) {
			if !strings.HasPrefix(op.request, "POST ") {
				continue
			}
			cookie, _ := c.signIn(t, to, operator)
			refused := []http.Header{with(cookie, "Sec-Fetch-Site", "cross-site"), with(cookie, "Sec-Fetch-Site", "same-site", "Origin", "http://127.0.0.1:1")}
			for _, foreign := range foreignOrigins(to) {
				refused = append(refused, with(cookie, "Origin", foreign))
			}
			c.testRoute(t, to, op, with(cookie, "Origin", "http://"+to.HTTPAddr), "cross-origin request from", refused...)
			c.testRoute(t, to, op, with(tokenHeader(operator), "Origin", trustedOrigin), "")
		}
	}
}

// The same holds for opening a WebSocket. Only a trusted origin may read a response, and not one to a
// request with a cookie.
func TestReadsFromOtherOrigins(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false, "HOLDFAST_TRUSTED_ORIGINS="+trustedOrigin)
	for _, to := range []*harness.Server{c.active, c.standby} {
		cookie, _ := c.signIn(t, to, operator)
		upgrade := with(cookie, "Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
		for i, origin := range append([]string{trustedOrigin, "http://" + to.HTTPAddr}, foreignOrigins(to)...) {
			for _, request := range []string{"GET /v1/ws", "GET /v1/native"} {
				for _, node := range []string{"", "n1"} {
					if node != "" && i == 1 { // a page cannot name a node, and the named one has another origin
						continue
					}
					got := c.do(t, to, request, with(upgrade, "Origin", origin, "Holdfast-Node", node))
					if allowed := i < 2; allowed && got.status != http.StatusSwitchingProtocols || !allowed && !strings.Contains(got.body, "cross-origin request from") {
						t.Errorf("%s for node %q from %s: %v", request, node, origin, got)
					}
				}
			}
			for request, isAPI := range map[string]bool{"GET /v1/locks": true, "OPTIONS /v1/acquire": true, "GET /ui/locks": false, "GET /ui/force?key=k": false} {
				got := c.do(t, to, request, with(cookie, "Origin", origin, "Access-Control-Request-Method", "POST")).header
				want := map[bool]string{true: trustedOrigin}[isAPI && i == 0]
				if strings.Join(got.Values("Access-Control-Allow-Origin"), ",") != want || got.Get("Access-Control-Allow-Credentials") != "" {
					t.Errorf("%s from %s: %v", request, origin, got)
				}
			}
		}
	}
}

// Only a node can sign a request as forwarded, which would exempt it from the origin check.
func TestForwardedHeaderFromAClient(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, false)
	header := tokenHeader(operator)
	for _, to := range []*harness.Server{c.active, c.standby} {
		for _, op := range httpOperations {
			c.testRoute(t, to, op, header, "has no valid signature", with(header, "Holdfast-Forwarded", ""), with(header, "Holdfast-Forwarded", "AQ"+strings.Repeat("A", 86)))
		}
	}
}

// An auth token counts only in its two headers. In a URL it would end up in logs.
func TestTokenInTheWrongPlace(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	secret := url.QueryEscape(operator.secret())
	query := "?token=" + secret + "&auth=" + secret + "&access_token=" + secret
	header := with(nil, "Authorization", "Basic "+operator.secret(), "Proxy-Authorization", "Bearer "+operator.secret(), "Cookie", "holdfast_session_1="+secret)
	for _, request := range []string{"GET /v1/discovery", "GET /v1/ws", "GET /ui/help", "POST /ui/login"} {
		if got := c.do(t, c.active, request+query, header); got.status != http.StatusUnauthorized {
			t.Errorf("%s: %v", request, got)
		}
	}
	for _, header := range []http.Header{tokenHeader(operator), bearerHeader(operator), with(nil, "Authorization", "bearer  "+operator.secret())} {
		if got := c.do(t, c.active, "GET /v1/discovery", header); got.status != http.StatusOK {
			t.Errorf("with %v: %v", header, got)
		}
	}
}

// While authentication is off, every route refuses a name that the node does not know as its own.
func TestUnknownHost(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, false, "HOLDFAST_TOKENS_FILE=", "HOLDFAST_ALLOWED_HOSTS=allowed.test")
	var refused []http.Header
	for _, host := range []string{"other.test", "allowed.test.other.test", "not-allowed.test", "localhost.other.test", "127.0.0.1.other.test"} {
		refused = append(refused, with(nil, "Host", host, "X-Forwarded-Host", "allowed.test"))
	}
	for _, to := range []*harness.Server{c.active, c.standby} {
		for _, op := range httpOperations {
			if !strings.Contains(op.request, "/ui/log") { // there is no sign-in
				c.testRoute(t, to, op, with(nil, "Host", "allowed.test"), "HOLDFAST_ALLOWED_HOSTS", refused...)
			}
		}
	}
}

// Under mutual TLS, only /livez and /readyz at the root are served without a client certificate.
func TestRoutesWithoutAClientCertificate(t *testing.T) {
	t.Parallel()
	cas := newAuthorities(t)
	c, pair := newTLSCluster(t, cas), cas.issue(t, noDefect, "127.0.0.1")
	n := c.start(t, c.n1, pair, "HOLDFAST_TLS_CLIENT_CA="+cas.trusted.File, "HOLDFAST_TLS_CA="+cas.trusted.File, "HOLDFAST_BASE_PATH=/base")
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	check(t, err)
	certified := c.clientTLS.Clone()
	certified.Certificates = []tls.Certificate{cert}
	without, holder := userOverTLS(t, c.clientTLS), userOverTLS(t, certified)

	requests := []string{"GET /internal/v1/history", "GET " + link.Path, "GET /livez/", "GET /livez/../metrics", "GET /missing"}
	for _, route := range routes(t) {
		requests = append(requests, route, strings.Replace(route, " ", " /base", 1))
	}
	const challenge = "TLS-Client-Certificate"
	for _, request := range requests {
		exempt := strings.HasSuffix(request, " /livez") || strings.HasSuffix(request, " /readyz")
		if got := without.do(t, n, request, tokenHeader(operator)); (got.header.Get("WWW-Authenticate") != challenge) != exempt {
			t.Errorf("%s without a certificate: %v", request, got)
		}
		if got := holder.do(t, n, request, tokenHeader(operator)); got.header.Get("WWW-Authenticate") == challenge {
			t.Errorf("%s with a certificate: %v", request, got)
		}
	}
}

// userOverTLS returns a cluster without nodes, whose requests use TLS although their URLs do not say so.
func userOverTLS(t *testing.T, cfg *tls.Config) *cluster {
	return &cluster{http: newHTTPClient(t, func(ctx context.Context, network, addr string) (net.Conn, error) {
		return (&tls.Dialer{Config: cfg}).DialContext(ctx, network, addr)
	})}
}

// Both ports refuse versions before TLS 1.2.
func TestOldTLSVersions(t *testing.T) {
	t.Parallel()
	cas := newAuthorities(t)
	c := newTLSCluster(t, cas)
	n := c.start(t, c.n1, cas.issue(t, noDefect, "127.0.0.1"))
	for _, addr := range []string{n.NativeAddr, n.HTTPAddr} {
		for _, version := range []uint16{tls.VersionTLS10, tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} {
			nc, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: c.clientTLS.RootCAs, MinVersion: version, MaxVersion: version})
			if err == nil {
				nc.Close()
			}
			if (err == nil) != (version >= tls.VersionTLS12) || err != nil && !strings.Contains(err.Error(), "protocol version not supported") {
				t.Errorf("%s: %v", tls.VersionName(version), err)
			}
		}
	}
}
