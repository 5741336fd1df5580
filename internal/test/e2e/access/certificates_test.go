package access

import (
	"cmp"
	"encoding/base64"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
)

// authorities are the CA that clients are told to trust, and another one.
type authorities struct{ trusted, other *certstest.Authority }

func newAuthorities(t *testing.T) authorities {
	return authorities{certstest.New(t, "trusted"), certstest.New(t, "other")}
}

// defect is the one thing that is wrong with a certificate.
type defect struct {
	name   string
	reason string // a pattern for the errors of Go, OpenSSL and Node.js
}

var (
	noDefect  = defect{"valid", ""}
	wrongName = defect{"wrong name", `certificate is valid for|doesn't contain any IP SANs|mismatch, certificate is not valid for|does not match certificate's altnames`}
	otherCA   = defect{"another CA", `signed by unknown authority|unable to get local issuer certificate|unable to verify the first certificate`}
	expired   = defect{"expired", `certificate has expired`}
	defects   = []defect{noDefect, wrongName, otherCA, expired}
)

// issue returns a certificate for name with the defect. One with the wrong name has every other name
// that a client could mistake for the right one.
func (a authorities) issue(t *testing.T, d defect, name string) certstest.Pair {
	switch d {
	case wrongName:
		all := []string{"other.test", "node.test", "localhost", "127.0.0.1", "127.0.0.9"}
		return a.trusted.Issue(t, certstest.Valid, slices.DeleteFunc(all, func(other string) bool { return other == name })...)
	case otherCA:
		return a.other.Issue(t, certstest.Valid, name)
	case expired:
		return a.trusted.Issue(t, certstest.Expired, name)
	}
	return a.trusted.Issue(t, certstest.Valid, name)
}

// way is one way to tell a client which certificate to expect.
type way struct {
	source           string
	systemCA         bool
	host, serverName string
	sample           bool // every program is tested with it
}

var ways = []way{
	{fromOptions, false, "127.0.0.1", "", true},
	{fromOptions, false, "localhost", "", false},
	{fromOptions, false, "127.0.0.1", "node.test", false},
	{fromOptions, true, "127.0.0.1", "", false},
	{fromEnvironment, false, "127.0.0.1", "", false},
	{fromEnvironment, false, "localhost", "node.test", true},
	{fromEnvironment, false, "127.0.0.1", "127.0.0.9", false},
	{fromEnvironment, true, "localhost", "", true},
	{fromBoth, false, "localhost", "", false},
}

func (w way) String() string {
	return strings.Join([]string{w.source, map[bool]string{false: "given CA", true: "system CA"}[w.systemCA], w.host, w.serverName}, " ")
}

// settings returns the settings for a port. If they name a CA, the system trusts the other one,
// which must then not count.
func (w way) settings(cas authorities, addr string) settings {
	_, port, _ := net.SplitHostPort(addr)
	s := settings{Source: w.source, Addr: net.JoinHostPort(w.host, port), Token: clientToken, ServerName: w.serverName, CA: cas.trusted.File, systemCA: cas.other.File}
	if w.systemCA {
		s.CA, s.systemCA = "", cas.trusted.File
	}
	return s
}

// However it is configured, a client sends its auth token only to a server with a valid certificate,
// and says what is wrong with any other.
func TestServerCertificates(t *testing.T) {
	t.Parallel()
	forEach(t, slices.Concat(libraries, commands, []program{asyncio}), func(t *testing.T, p program) {
		if p.sample {
			harness.Slow(t)
		}
		cas := newAuthorities(t)
		n := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+clientToken)
		for _, w := range ways {
			if p.sample && !w.sample {
				continue
			}
			for _, d := range defects {
				t.Run(w.String()+"/"+d.name, func(t *testing.T) {
					f := startFront(t, "127.0.0.1:0", cas.issue(t, d, cmp.Or(w.serverName, w.host)), dialPlain(p.portOf(n)))
					p.run(t, w.settings(cas, f.addr), d.reason)
					p.expectOutcome(t, f, d)
				})
			}
		}
	})
}

func (p program) portOf(n *harness.Server) string {
	if p.usesHTTP() {
		return n.HTTPAddr
	}
	return n.NativeAddr
}

func (p program) expectOutcome(t *testing.T, f *front, d defect) {
	t.Helper()
	switch {
	case d != noDefect:
		f.expectNothing(t)
	case p.address == "--addr=https://": // a WebSocket masks the hello
		f.expectSecrets(t, "GET /v1/native")
	default:
		f.expectSecrets(t, clientToken)
	}
}

// Under mutual TLS a node admits only a valid client certificate of its CA, on both ports, and logs
// why it refuses another.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	forEach(t, slices.Concat(libraries, commands[:4]), func(t *testing.T, p program) {
		if p.sample {
			harness.Slow(t)
		}
		// With the same name, clients take the other CA's certificate for one that the node asks for.
		cas := authorities{certstest.New(t, "ca"), certstest.New(t, "ca")}
		server := cas.issue(t, noDefect, "127.0.0.1")
		missing := defect{"missing", "didn't provide a certificate|no client certificate was presented"}
		for _, source := range []string{fromOptions, fromEnvironment} {
			for _, d := range []defect{noDefect, otherCA, expired, missing} {
				t.Run(source+"/"+d.name, func(t *testing.T) {
					n := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+clientToken,
						"HOLDFAST_TLS_CERT="+server.Cert, "HOLDFAST_TLS_KEY="+server.Key, "HOLDFAST_TLS_CLIENT_CA="+cas.trusted.File)
					s := way{source: source, host: "127.0.0.1"}.settings(cas, p.portOf(n))
					if pair := cas.issue(t, d, "client"); d != missing {
						s.Cert, s.Key = pair.Cert, pair.Key
					}
					if d == noDefect {
						p.run(t, s, "")
						return
					}
					p.run(t, s, `(?i)certificate|alert|reset|closed|broken pipe|EPIPE`) // in TLS 1.3 the client may be writing when the alert arrives
					awaitLog(t, n, "event=auth.*("+d.reason+")")
				})
			}
		}
	})
}

// A client certificate only admits the connection. It does not replace the auth token.
func TestClientCertificateGivesNoRights(t *testing.T) {
	t.Parallel()
	cas := newAuthorities(t)
	pair := cas.issue(t, noDefect, "127.0.0.1")
	n := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+clientToken,
		"HOLDFAST_TLS_CERT="+pair.Cert, "HOLDFAST_TLS_KEY="+pair.Key, "HOLDFAST_TLS_CLIENT_CA="+cas.trusted.File)
	forEach(t, commands[:4], func(t *testing.T, p program) {
		s := ways[0].settings(cas, p.portOf(n))
		s.Cert, s.Key = pair.Cert, pair.Key
		p.run(t, s, "")
		s.Token += "x"
		p.run(t, s, wrongTokenReason)
	})
}

// The CLI gives an https proxy its password only if its certificate is valid. The system's CAs verify
// it, whatever CA the nodes have.
func TestProxyCertificate(t *testing.T) {
	t.Parallel()
	cas := newAuthorities(t)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	defer proxy.Close()
	for _, d := range defects {
		t.Run(d.name, func(t *testing.T) {
			f := startFront(t, "127.0.0.1:0", cas.issue(t, d, "127.0.0.1"), dialPlain(proxy.Listener.Addr().String()))
			s := settings{Source: fromOptions, Addr: harness.ReserveAddr(t), Token: clientToken, CA: cas.other.File, systemCA: cas.trusted.File}
			cli("ls --proxy=https://user:password@"+f.addr, "--http=", "418 I'm a teapot", false).run(t, s, d.reason)
			if d != noDefect {
				f.expectNothing(t)
				return
			}
			if f.expectSecrets(t, base64.StdEncoding.EncodeToString([]byte("user:password"))); f.hasReceived(clientToken) {
				t.Error("the proxy got the auth token")
			}
		})
	}
}
