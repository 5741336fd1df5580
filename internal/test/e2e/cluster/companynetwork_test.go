//go:build linux

package cluster

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
)

// A CI runner reaches the cluster only over a slow link, an outbound proxy with a password, and nginx
// with TLS and a login of its own.
func TestRunInACompanyNetwork(t *testing.T) {
	t.Parallel()
	harness.Need(t, "tinyproxy", "/usr/sbin/nginx")
	dir := t.TempDir()
	write := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	writeTokens := func(secrets ...string) string {
		text := fmt.Sprintf(`{"name":"ops","scopes":["operate"],"sha256":"%x"}`+"\n", sha256.Sum256([]byte("ops")))
		for _, secret := range secrets {
			text += fmt.Sprintf(`{"name":"ci","scopes":["lock","read"],"sha256":"%x"}`+"\n", sha256.Sum256([]byte(secret)))
		}
		return write("tokens", text)
	}

	config := readRepoFile(t, "examples/proxy/nginx.conf")
	s := newCluster(t, 3, raftMode, noFailback, "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_TOKENS_FILE="+writeTokens("old-s3cret"))
	s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, "ops"}
	s.assignDataDirs()
	s.startStoppedNodes()

	ingress, proxyHost, ca := harness.ReserveHost(t), harness.ReserveHost(t), certstest.New(t, "ca")
	pair := ca.Issue(t, certstest.Valid, ingress)
	replacements := map[string]string{"location /locks/": "location /", "listen 127.0.0.1:8080;": fmt.Sprintf(`listen %s:8443 ssl; ssl_certificate %s; ssl_certificate_key %s;
		allow %s; deny all; if ($http_x_login != "login-s3cret") { return 401; }`, ingress, pair.Cert, pair.Key, proxyHost)}
	for i, n := range s.nodes {
		replacements[fmt.Sprintf("10.0.0.%d:7621", i+1)] = n.host + ":" + httpPort
	}
	startExampleProxy(t, "nginx.conf", replaceEach(t, config, replacements))
	harness.Start(t, exec.Command("tinyproxy", "-d", "-c", write("tinyproxy.conf", fmt.Sprintf(
		"Listen %s\nBind %[1]s\nPort 8888\nConnectPort 8443\nBasicAuth ci proxy-s3cret\nTimeout 600\nMaxClients 50\nLogLevel Warning\n", proxyHost))))
	for _, addr := range []string{ingress + ":8443", proxyHost + ":8888"} {
		harness.Poll(t, addr, func() bool {
			nc, err := net.Dial("tcp", addr)
			return err == nil && nc.Close() == nil
		})
	}
	link := startSlowLink(t, proxyHost+":8888", 200*time.Millisecond)
	url := "https://" + ingress + ":8443"
	env := []string{"HOLDFAST_TLS_CA=" + ca.File, "HOLDFAST_AUTH_TOKEN_FILE=" + write("token", "old-s3cret"),
		"HOLDFAST_PROXY=http://ci:proxy-s3cret@" + link, "HOLDFAST_HEADERS_FILE=" + write("headers", "X-Login: login-s3cret\n")}

	holder := startRunJob(t, url, "24s", env...)
	holder.awaitCommand()
	waiter := startRunJob(t, url, "24s", env...)
	s.awaitLeader(s.nodes...).awaitState("a waiter", func(st nodeState) bool { return st.Waiters == 1 })
	awaitExtension := func(serving []*node) {
		t.Helper()
		before := map[*node]int{}
		for _, n := range serving {
			before[n] = n.extensions()
		}
		harness.Poll(t, "an extension, with the waiter still queued", func() bool {
			leader := s.awaitLeader(serving...)
			return leader.extensions() > before[leader] && leader.state().Waiters == 1
		})
	}
	allowTokens := func(secrets ...string) {
		writeTokens(secrets...)
		for _, n := range s.nodes {
			mark := n.proc.Log.Mark()
			n.proc.Signal(syscall.SIGHUP)
			n.proc.Log.AwaitLine(t, "the reload", mark, func(l harness.Line) bool { return l.Field("event") == "reload" })
		}
	}
	allowTokens("old-s3cret", "new-s3cret")
	write("token", "new-s3cret")
	allowTokens("new-s3cret")
	awaitExtension(s.nodes)

	leader := s.awaitLeader(s.nodes...)
	leader.kill()
	awaitExtension(s.nodesExcept(leader))

	for _, c := range []struct{ change, want string }{
		{"", "job "},
		{"HOLDFAST_HEADERS_FILE=", "--headers-file"},
		{"HOLDFAST_PROXY=http://ci:wrong-s3cret@" + link, "does not accept the user and password"},
	} {
		ls := cliCommand(t.Context(), "ls", "--addr", url)
		ls.Env = append(env[:len(env):len(env)], strings.Fields(c.change)...)
		if out, err := ls.CombinedOutput(); (err == nil) != (c.change == "") || !strings.Contains(string(out), c.want) || strings.Contains(string(out), "s3cret") {
			t.Errorf("ls with %q: %v, %s", c.change, err, out)
		}
	}
	if environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", holder.pid)); err != nil || regexp.MustCompile("s3cret|_FILE=").Match(environ) {
		t.Errorf("the job's environment: %q, %v", environ, err)
	}
	holder.finish(0)
	waiter.awaitCommand()
	waiter.finish(0)
	if log := holder.log.String() + waiter.log.String(); strings.Contains(log, "s3cret") {
		t.Errorf("a secret is logged:\n%s", log)
	}
}

// startSlowLink relays connections to target, delays each direction, and returns its address.
func startSlowLink(t *testing.T, target string, delay time.Duration) string {
	ln, err := net.Listen("tcp", harness.ReserveHost(t)+":0")
	if err != nil {
		t.Fatal(err)
	}
	var workers sync.WaitGroup
	t.Cleanup(func() { ln.Close(); workers.Wait() })
	type packet struct {
		data []byte
		due  time.Time
	}
	relay := func(from, to net.Conn) {
		inFlight := make(chan packet, 100)
		workers.Go(func() {
			defer close(inFlight)
			for {
				buf := make([]byte, 16<<10)
				n, err := from.Read(buf)
				if err != nil {
					return
				}
				inFlight <- packet{buf[:n], time.Now().Add(delay)}
			}
		})
		workers.Go(func() {
			defer to.Close()
			for p := range inFlight {
				time.Sleep(time.Until(p.due))
				to.Write(p.data)
			}
		})
	}
	workers.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			relay(near, far)
			relay(far, near)
		}
	})
	return ln.Addr().String()
}
