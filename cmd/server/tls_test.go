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
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// transportProbe makes one request over one transport. It returns the error message from the node
// or the TLS library, or "" on success.
type transportProbe func(t *testing.T, d *testDaemon, tlsCfg *tls.Config, token string) (refusal string)

var probeByTransport = map[string]transportProbe{"native": tryNative, "HTTP": tryHTTP, "WebSocket": tryWebSocket}

func tryNative(t *testing.T, d *testDaemon, tlsCfg *tls.Config, token string) string {
	nc, err := net.Dial("tcp", d.nativeAddr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if tlsCfg != nil {
		tlsCfg = tlsCfg.Clone()
		tlsCfg.ServerName, _, _ = net.SplitHostPort(d.nativeAddr)
		nc = tls.Client(nc, tlsCfg)
	}
	nc.SetDeadline(time.Now().Add(harness.Timeout))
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

func tryHTTP(t *testing.T, d *testDaemon, tlsCfg *tls.Config, token string) string {
	_, refusal := getPage(t, d, "/v1/lock?key=job", tlsCfg, token)
	return refusal
}

// getPage sends a GET request. It returns the body if the status is 200, and otherwise the error
// text as refusal.
func getPage(t *testing.T, d *testDaemon, path string, tlsCfg *tls.Config, token string) (body, refusal string) {
	t.Helper()
	req, err := http.NewRequest("GET", urlScheme(tlsCfg)+"://"+d.httpAddr+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("X-Holdfast-Auth", token)
	}
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: tlsCfg, DisableKeepAlives: true}, Timeout: harness.Timeout}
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

func urlScheme(tlsCfg *tls.Config) string {
	if tlsCfg != nil {
		return "https"
	}
	return "http"
}

func tryWebSocket(t *testing.T, d *testDaemon, tlsCfg *tls.Config, token string) string {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: tlsCfg}
	defer transport.CloseIdleConnections()
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{}}
	if token != "" {
		options.HTTPHeader.Set("X-Holdfast-Auth", token)
	}
	ws, resp, err := websocket.Dial(ctx, urlScheme(tlsCfg)+"://"+d.httpAddr+"/v1/ws", options)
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

// clientTLSConfig returns a client configuration that trusts ca, and presents a client certificate
// if one is given.
func clientTLSConfig(t *testing.T, ca *certstest.Authority, clientCerts ...certstest.Pair) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM(text)
	for _, p := range clientCerts {
		pair, err := tls.LoadX509KeyPair(p.Cert, p.Key)
		if err != nil {
			t.Fatal(err)
		}
		// Present the certificate even if the server does not list its CA.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return cfg
}

func tlsEnv(p certstest.Pair) []string {
	return []string{"HOLDFAST_TLS_CERT=" + p.Cert, "HOLDFAST_TLS_KEY=" + p.Key}
}

var authFailuresPattern = regexp.MustCompile(`(?m)^holdfast_auth_failures_total (\S+)$`)

// authFailureCount returns the value of holdfast_auth_failures_total, which counts rejected tokens
// and certificates.
func authFailureCount(t *testing.T, d *testDaemon, tlsCfg *tls.Config, token string) string {
	t.Helper()
	page, refusal := getPage(t, d, "/metrics", tlsCfg, token)
	found := authFailuresPattern.FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("no metric of failures: %s", refusal)
	}
	return found[1]
}

// With mutual TLS, a node rejects invalid client certificates on every transport, gives the reason,
// and records the rejection in the metrics and events.
func TestClientCertificates(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	d := startInProcess(t, append(tlsEnv(ca.Issue(t, certstest.Valid, "127.0.0.1")), "HOLDFAST_TLS_CLIENT_CA="+ca.File)...)
	good := clientTLSConfig(t, ca, ca.Issue(t, certstest.Valid, "ann"))
	for name, c := range map[string]struct {
		client *tls.Config
		want   string // expected error; "" if accepted
		audit  string
	}{
		"good":              {good, "", ""},
		"none":              {clientTLSConfig(t, ca), "certificate", "certificate"},
		"another authority": {clientTLSConfig(t, ca, other.Issue(t, certstest.Valid, "eve")), "unknown certificate authority", "signed by unknown authority"},
		"expired":           {clientTLSConfig(t, ca, ca.Issue(t, certstest.Expired, "old")), "expired certificate", "expired"},
	} {
		for transport, try := range probeByTransport {
			before := authFailureCount(t, d, good, "")
			got := try(t, d, c.client, "")
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("%s, %s: refused with %q, want %q", name, transport, got, c.want)
			}
			if c.want == "" {
				if after := authFailureCount(t, d, good, ""); after != before {
					t.Errorf("%s, %s: counted as a failure", name, transport)
				}
				continue
			}
			// The client can see the failure before the node has recorded it.
			harness.Poll(t, name+", "+transport+": the failure is counted", func() bool { return authFailureCount(t, d, good, "") != before })
			harness.Poll(t, name+", "+transport+": an event says "+c.audit, func() bool {
				page, _ := getPage(t, d, "/ui/events?kind=auth", good, "")
				return strings.Contains(page, c.audit)
			})
		}
	}
	for path, want := range map[string]string{"/livez": "", "/readyz": "", "/healthz": "HOLDFAST_TLS_CLIENT_CA", "/": "HOLDFAST_TLS_CLIENT_CA"} {
		if _, refusal := getPage(t, d, path, clientTLSConfig(t, ca), ""); want == "" && refusal != "" || !strings.Contains(refusal, want) {
			t.Errorf("%s without a certificate: %q, want %q", path, refusal, want)
		}
	}
}

// Clients and peers reject a server certificate that is untrusted, expired or for another host.
func TestServerCertificates(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	peerCert := ca.Issue(t, certstest.Valid, "n1", "127.0.0.1")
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
			d := startInProcess(t, tlsEnv(c.server)...)
			for transport, try := range probeByTransport {
				if got := try(t, d, clientTLSConfig(t, ca), ""); c.want == "" && got != "" || !strings.Contains(got, c.want) {
					t.Errorf("%s: %q, want %q", transport, got, c.want)
				}
			}
			if c.want == "" { // TestClusterOverTLS covers peers with valid certificates
				page, refusal := getPage(t, d, "/ui/node", clientTLSConfig(t, ca), "")
				for _, fact := range []string{"CN=n2", "CN=ca", "another "} {
					if !strings.Contains(page, fact) {
						t.Errorf("the page of the node does not tell of %q: %s %s", fact, refusal, page)
					}
				}
				return
			}
			peer := startProcess(t, append(tlsEnv(peerCert), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620", clusterSecretEnv,
				"HOLDFAST_PEERS=n1=https://127.0.0.1:1,n2=https://"+d.httpAddr)...)
			isRefusal := func(l harness.Line) bool { return l.Field("msg") == "peer refused" }
			line := peer.log.AwaitLine(t, "the refusal", 0, isRefusal).Fields // it can come before "started"
			if !strings.Contains(line["err"].(string), c.want) {
				t.Errorf("the peer said %v, want %q", line, c.want)
			}
		})
	}
}

// Two nodes form a cluster over mutual TLS, and the standby redirects to the active node's https
// address.
func TestClusterOverTLS(t *testing.T) {
	ca := certstest.New(t, "ca")
	vars := append(tlsEnv(ca.Issue(t, certstest.Valid, "node", "127.0.0.1")), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_TLS_CLIENT_CA="+ca.File)
	cluster := harness.NewCluster(t, 2, vars...)
	cluster.Scheme = "https"
	n2 := newTestDaemon(cluster.Start(t)[1])
	client := clientTLSConfig(t, ca, ca.Issue(t, certstest.Valid, "ann"))
	harness.Poll(t, "n2 is the standby", func() bool {
		_, refusal := getPage(t, n2, "/standby", client, "")
		return refusal == ""
	})
	if _, refusal := getPage(t, n2, "/v1/lock?key=job", client, ""); refusal != "" { // the client follows the redirect
		t.Errorf("by way of the standby: %s", refusal)
	}
}

// SIGHUP reloads the certificates without closing established connections.
func TestCertificateRenewal(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t, "ca")
	pair := ca.Issue(t, certstest.Valid, "127.0.0.1")
	d := startProcess(t, tlsEnv(pair)...)
	nc, err := tls.Dial("tcp", d.nativeAddr, clientTLSConfig(t, ca))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	first := nc.ConnectionState().PeerCertificates[0]

	ca.Issue(t, certstest.Valid, "127.0.0.1")
	d.process.Signal(syscall.SIGHUP)
	if line := d.awaitLog(t, "reloaded"); line["certificates_changed"] != true {
		t.Errorf("reloaded: %v", line)
	}
	renewed, err := tls.Dial("tcp", d.nativeAddr, clientTLSConfig(t, ca))
	if err != nil {
		t.Fatal(err)
	}
	defer renewed.Close()
	if renewed.ConnectionState().PeerCertificates[0].Equal(first) {
		t.Error("a new connection got the old certificate")
	}
	old := harness.NewConn(t, nc)
	if r := old.Do(wire.Request{Op: wire.OpHello, Version: wire.Version}); r.Status != wire.StatusWelcome {
		t.Errorf("the old connection got the response %+v", r)
	}
	if err := os.WriteFile(pair.Cert, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.process.Signal(syscall.SIGHUP)
	d.awaitLog(t, "reload failed: keeping the previous configuration")
	if refusal := tryHTTP(t, d, clientTLSConfig(t, ca), ""); refusal != "" {
		t.Errorf("after a broken file: %s", refusal)
	}
}

// Without a CA file, the expiry covers a root among the system's CAs. A single node has no peers that
// could refuse its certificate.
func TestExpiryOfASystemRoot(t *testing.T) {
	t.Parallel()
	harness.NeedLinux(t, "SSL_CERT_FILE")
	ca := certstest.New(t, "ca")
	expiring := ca.Certify(t, ca, certstest.Period{From: -time.Hour, Until: 72 * time.Hour})
	d := startProcess(t, append(tlsEnv(ca.Issue(t, certstest.Valid, "127.0.0.1")), "SSL_CERT_FILE="+expiring.File)...)
	page, refusal := getPage(t, d, "/metrics", clientTLSConfig(t, ca), "")
	found := regexp.MustCompile(`(?ms)^holdfast_certificate_expiry_timestamp_seconds (\S+)$.*^holdfast_certificate_warning 0$`).FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("no expiry, or a warning: %s%s", refusal, page)
	}
	seconds, _ := strconv.ParseFloat(found[1], 64)
	if left := time.Until(time.Unix(int64(seconds), 0)); left.Round(time.Hour) != 72*time.Hour {
		t.Errorf("the certificate expires in %v, want 72 h", left)
	}
}

// A plaintext client on a TLS port gets an error that explains the mismatch.
func TestPlaintextOnTLSPort(t *testing.T) {
	ca := certstest.New(t, "ca")
	d := startInProcess(t, tlsEnv(ca.Issue(t, certstest.Valid, "127.0.0.1"))...)
	if got := tryNative(t, d, nil, ""); got != "this port speaks TLS only: connect with TLS" {
		t.Errorf("native: %q", got)
	}
	c := harness.DialRaw(t, d.nativeAddr)
	c.Net.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	if text, _ := io.ReadAll(c.Reader); !strings.Contains(string(text), "over TLS, HTTP is served at https://"+d.httpAddr) {
		t.Errorf("HTTP on the native port: %q", text)
	}
	if got := tryHTTP(t, d, nil, ""); !strings.Contains(got, "HTTPS server") {
		t.Errorf("HTTP: %q", got)
	}
	if code, _, stderr := runCommand(t, []string{"healthcheck"}, append(tlsEnv(ca.Issue(t, certstest.Valid, "127.0.0.1")), "HOLDFAST_HTTP_ADDR="+d.httpAddr)...); code != exitOK {
		t.Errorf("healthcheck: exit code %d, %s", code, stderr)
	}
}
