package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/certs/certstest"
	"holdfast/wire"
)

// attempt uses a node once as a client, over one transport, and returns what the node or the TLS library said against it.
type attempt func(t *testing.T, d *started, secure *tls.Config, token string) (refusal string)

// attempts has every transport.
var attempts = map[string]attempt{"native": tryNative, "HTTP": tryHTTP, "WebSocket": tryWebSocket}

func tryNative(t *testing.T, d *started, secure *tls.Config, token string) string {
	nc, err := net.Dial("tcp", d.native)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if secure != nil {
		secure = secure.Clone()
		secure.ServerName, _, _ = net.SplitHostPort(d.native)
		nc = tls.Client(nc, secure)
	}
	nc.SetDeadline(time.Now().Add(patience))
	if _, err := nc.Write(wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, ID: 1, Auth: []byte(token)})); err != nil {
		return err.Error()
	}
	var answer [1024]byte
	n, err := bufio.NewReader(nc).Read(answer[:])
	if err != nil {
		return err.Error()
	}
	var r wire.Reply
	if _, err := r.Decode(answer[:n]); err != nil {
		t.Fatal(err)
	}
	return string(r.Message)
}

func tryHTTP(t *testing.T, d *started, secure *tls.Config, token string) string {
	_, refusal := get(t, d, "/v1/lock?key=job", secure, token)
	return refusal
}

// get asks the HTTP port for a page.
func get(t *testing.T, d *started, path string, secure *tls.Config, token string) (body, refusal string) {
	t.Helper()
	req, err := http.NewRequest("GET", schemeOf(secure)+"://"+d.http+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("X-Holdfast-Auth", token)
	}
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}, Timeout: patience}
	resp, err := c.Do(req)
	if err != nil {
		return "", err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err.Error()
	}
	if resp.StatusCode != http.StatusOK {
		return "", string(text)
	}
	return string(text), ""
}

func schemeOf(secure *tls.Config) string {
	if secure != nil {
		return "https"
	}
	return "http"
}

func tryWebSocket(t *testing.T, d *started, secure *tls.Config, token string) string {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: secure}
	defer transport.CloseIdleConnections()
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{}}
	if token != "" {
		options.HTTPHeader.Set("X-Holdfast-Auth", token)
	}
	ws, resp, err := websocket.Dial(ctx, schemeOf(secure)+"://"+d.http+"/v1/ws", options)
	if err != nil {
		if resp == nil {
			return err.Error()
		}
		text, _ := io.ReadAll(resp.Body)
		return string(text)
	}
	defer ws.CloseNow()
	if err := ws.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":1}`)); err != nil {
		return err.Error()
	}
	if _, _, err = ws.Read(ctx); err != nil {
		return err.Error()
	}
	return ""
}

// accepting is what a client that trusts ca connects with; own certificates are those that it shows.
func accepting(t *testing.T, ca *certstest.Authority, own ...certstest.Pair) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM(text)
	for _, p := range own {
		pair, err := tls.LoadX509KeyPair(p.Cert, p.Key)
		if err != nil {
			t.Fatal(err)
		}
		// Shown whatever the server says that it accepts.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return cfg
}

func tlsVars(p certstest.Pair) []string {
	return []string{"HOLDFAST_TLS_CERT=" + p.Cert, "HOLDFAST_TLS_KEY=" + p.Key}
}

var authFailures = regexp.MustCompile(`(?m)^holdfast_auth_failures_total (\S+)$`)

// failures reads the metric that counts refused tokens and certificates.
func failures(t *testing.T, d *started, secure *tls.Config, token string) string {
	t.Helper()
	page, refusal := get(t, d, "/metrics", secure, token)
	found := authFailures.FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("no metric of failures: %s", refusal)
	}
	return found[1]
}

// A node that asks for certificates refuses wrong ones on every transport, says why, and tells of it.
func TestClientCertificates(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	d := startHere(t, append(tlsVars(ca.Issue(t, certstest.Valid, "127.0.0.1")), "HOLDFAST_TLS_CLIENT_CA="+ca.File)...)
	good := accepting(t, ca, ca.Issue(t, certstest.Valid, "ann"))
	for name, c := range map[string]struct {
		client *tls.Config
		want   string // "" = let in
		audit  string
	}{
		"good":              {good, "", ""},
		"none":              {accepting(t, ca), "certificate", "certificate"},
		"another authority": {accepting(t, ca, other.Issue(t, certstest.Valid, "eve")), "unknown certificate authority", "signed by unknown authority"},
		"expired":           {accepting(t, ca, ca.Issue(t, certstest.Expired, "old")), "expired certificate", "expired"},
	} {
		for transport, try := range attempts {
			before := failures(t, d, good, "")
			got := try(t, d, c.client, "")
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("%s, %s: refused with %q, want %q", name, transport, got, c.want)
			}
			if c.want == "" {
				if after := failures(t, d, good, ""); after != before {
					t.Errorf("%s, %s: counted as a failure", name, transport)
				}
				continue
			}
			// The client learns of it before the node has told anybody.
			eventually(t, name+", "+transport+": the failure is counted", func() bool { return failures(t, d, good, "") != before })
			eventually(t, name+", "+transport+": an event says "+c.audit, func() bool {
				page, _ := get(t, d, "/ui/events?kind=auth", good, "")
				return strings.Contains(page, c.audit)
			})
		}
	}
	for path, want := range map[string]string{"/livez": "", "/readyz": "", "/healthz": "HOLDFAST_TLS_CLIENT_CA", "/": "HOLDFAST_TLS_CLIENT_CA"} {
		if _, refusal := get(t, d, path, accepting(t, ca), ""); want == "" && refusal != "" || !strings.Contains(refusal, want) {
			t.Errorf("%s without a certificate: %q, want %q", path, refusal, want)
		}
	}
}

// A client, and a node of a cluster, finds out that a node is not the one it means.
func TestServerCertificates(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	own := ca.Issue(t, certstest.Valid, "n1", "127.0.0.1")
	for name, c := range map[string]struct {
		server certstest.Pair
		want   string
	}{
		"good":              {ca.Issue(t, certstest.Valid, "n2", "127.0.0.1"), ""},
		"another authority": {other.Issue(t, certstest.Valid, "eve", "127.0.0.1"), "signed by unknown authority"},
		"expired":           {ca.Issue(t, certstest.Expired, "old", "127.0.0.1"), "has expired"},
		"swapped":           {ca.Issue(t, certstest.Valid, "n3", "127.0.0.3"), "is valid for 127.0.0.3, not 127.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			d := startHere(t, tlsVars(c.server)...)
			for transport, try := range attempts {
				if got := try(t, d, accepting(t, ca), ""); c.want == "" && got != "" || !strings.Contains(got, c.want) {
					t.Errorf("%s: %q, want %q", transport, got, c.want)
				}
			}
			if c.want == "" { // TestClusterOverTLS has nodes that like each other
				page, refusal := get(t, d, "/ui/node", accepting(t, ca), "")
				for _, fact := range []string{"CN=n2", "CN=ca", "another "} {
					if !strings.Contains(page, fact) {
						t.Errorf("the page of the node does not tell of %q: %s %s", fact, refusal, page)
					}
				}
				return
			}
			peer := startProcess(t, append(tlsVars(own), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620", secretVar,
				"HOLDFAST_PEERS=n1=https://127.0.0.1:1,n2=https://"+d.http)...)
			if line := peer.await(t, "peer refused"); !strings.Contains(line["err"].(string), c.want) {
				t.Errorf("the peer said %v, want %q", line, c.want)
			}
		})
	}
}

// Two nodes that ask each other for certificates are a cluster, and the standby leads to the active by https.
func TestClusterOverTLS(t *testing.T) {
	ca := certstest.New(t, "ca")
	vars := append(tlsVars(ca.Issue(t, certstest.Valid, "node", "127.0.0.1")), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_TLS_CLIENT_CA="+ca.File, secretVar)
	ports := freePorts(t, 2)
	list := "HOLDFAST_PEERS=n1=https://" + ports[0] + ",n2=https://" + ports[1]
	var nodes []*started
	for i, name := range []string{"n1", "n2"} {
		nodes = append(nodes, startProcess(t, append(vars, list, "HOLDFAST_NODE="+name, "HOLDFAST_HTTP_ADDR="+ports[i], "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620")...))
	}
	client := accepting(t, ca, ca.Issue(t, certstest.Valid, "ann"))
	eventually(t, "n2 is the standby", func() bool {
		_, refusal := get(t, nodes[1], "/standby", client, "")
		return refusal == ""
	})
	if _, refusal := get(t, nodes[1], "/v1/lock?key=job", client, ""); refusal != "" { // it follows the redirect
		t.Errorf("by way of the standby: %s", refusal)
	}
}

// eventually waits until a node says so.
func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !is(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never: %s", what)
		}
	}
}

// freePorts returns addresses that nobody listens on.
func freePorts(t *testing.T, n int) (addrs []string) {
	t.Helper()
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs
}

// SIGHUP takes over new certificates; a connection that stands stays.
func TestRenewal(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t, "ca")
	own := ca.Issue(t, certstest.Valid, "127.0.0.1")
	d := startProcess(t, tlsVars(own)...)
	nc, err := tls.Dial("tcp", d.native, accepting(t, ca))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	first := nc.ConnectionState().PeerCertificates[0]

	ca.Issue(t, certstest.Valid, "127.0.0.1")
	d.signal(t, syscall.SIGHUP)
	if line := d.await(t, "reloaded"); line["certificates_changed"] != true {
		t.Errorf("reloaded: %v", line)
	}
	renewed, err := tls.Dial("tcp", d.native, accepting(t, ca))
	if err != nil {
		t.Fatal(err)
	}
	defer renewed.Close()
	if renewed.ConnectionState().PeerCertificates[0].Equal(first) {
		t.Error("a new connection got the old certificate")
	}
	old := &client{t: t, conn: nc, r: bufio.NewReader(nc)}
	if r := old.do(wire.Request{Op: wire.OpHello, Version: wire.Version}); r.Status != wire.StatusWelcome {
		t.Errorf("the old connection was answered %+v", r)
	}
	if err := os.WriteFile(own.Cert, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.signal(t, syscall.SIGHUP)
	d.await(t, "reload failed: keeping the previous configuration")
	if refusal := tryHTTP(t, d, accepting(t, ca), ""); refusal != "" {
		t.Errorf("after a broken file: %s", refusal)
	}
}

// Who speaks plainly to a port with TLS is told so.
func TestPlainOnATLSPort(t *testing.T) {
	ca := certstest.New(t, "ca")
	d := startHere(t, tlsVars(ca.Issue(t, certstest.Valid, "127.0.0.1"))...)
	if got := tryNative(t, d, nil, ""); got != "this port speaks TLS only: connect with TLS" {
		t.Errorf("native: %q", got)
	}
	c := connect(t, d.native)
	c.conn.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	if text, _ := io.ReadAll(c.r); !strings.Contains(string(text), "over TLS, HTTP is served at https://"+d.http) {
		t.Errorf("HTTP on the native port: %q", text)
	}
	if got := tryHTTP(t, d, nil, ""); !strings.Contains(got, "HTTPS server") {
		t.Errorf("HTTP: %q", got)
	}
	if code, _, stderr := runOnce(t, []string{"healthcheck"}, append(tlsVars(ca.Issue(t, certstest.Valid, "127.0.0.1")), "HOLDFAST_HTTP_ADDR="+d.http)...); code != exitOK {
		t.Errorf("healthcheck: exit code %d, %s", code, stderr)
	}
}
