package windows

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

func server(args ...string) *exec.Cmd {
	cmd := exec.Command(harness.Holdfastd.Path(), args...)
	cmd.Env = harness.ServerEnv()
	return cmd
}

func TestStorageIsRefused(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--data-dir=" + tempDir(t), "--journal=always", "--cluster-mode=raft"} {
		if out := expect(t, server(flag), 2, "is not supported on Windows"); strings.Contains(out, "require") {
			t.Errorf("%s: advice that cannot be followed: %s", flag, out)
		}
	}
}

func TestMemoryOnlyMustBeChosen(t *testing.T) {
	t.Parallel()
	const port = "--native-addr=127.0.0.1:7620" // with port 0, a node stays in memory on every system
	expect(t, server(port), 2, "pass --journal off")
	expect(t, server(port, "--journal", "off", "--check-config"), 0, "")
}

func TestConfigFileTakesAWindowsPath(t *testing.T) {
	t.Parallel()
	token := writeFile(t, "token", "let-me-in-at-once\r\n")
	expect(t, server("--check-config", "--config", writeFile(t, "env", "HOLDFAST_AUTH_TOKEN_FILE="+token+"\r\n")), 0, token)
	expect(t, server("init", "--config", token), 0, "keeping")
	expect(t, server("init", "--config", token+".env"), 0, "created")
}

func TestPortInUseIsExplained(t *testing.T) {
	t.Parallel()
	s := harness.StartServer(t, harness.Holdfastd)
	expect(t, server("--journal=off", "--native-addr", s.NativeAddr), 1, "choose other ports")
}

// startBehindRelays starts a cluster with a proxy at each node's peer address. After stop, the links are
// closed and new ones refused.
func startBehindRelays(t *testing.T, c *harness.Cluster) (nodes []*harness.Server, stop func()) {
	ctx, closeLinks := context.WithCancel(t.Context())
	var relays []*httptest.Server
	for _, n := range c.Nodes {
		relay := httptest.NewUnstartedServer(nil)
		relay.Config.BaseContext = func(net.Listener) context.Context { return ctx }
		t.Cleanup(relay.Close)
		n.PeerAddr = relay.Listener.Addr().String()
		n.NativeAddr, n.HTTPAddr = "127.0.0.1:0", "127.0.0.1:0"     // ports cannot be reserved here
		n.Env = []string{"HOLDFAST_ADVERTISE_NATIVE=" + n.PeerAddr} // required, but no client is redirected
		relays = append(relays, relay)
	}
	nodes = c.Start(t)
	for i, relay := range relays {
		relay.Config.Handler = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: nodes[i].HTTPAddr})
		relay.Start()
	}
	return nodes, func() {
		closeLinks()
		for _, relay := range relays {
			relay.Close()
		}
	}
}

// Failure detection is slower than the test's timeout, so the standby must recognize a refused connection.
func TestFailover(t *testing.T) {
	cluster := harness.NewCluster(t, 2, harness.SlowFailureDetection)
	nodes, stopRelays := startBehindRelays(t, cluster)
	harness.AwaitReady(t, nodes)
	token := strings.TrimSpace(expect(t, cli(nodes[0], "acquire", "k", "--lease", "5m"), 0, ""))
	nodes[0].Kill()
	stopRelays() // Wine sometimes leaves a killed process's socket open
	harness.AwaitOK(t, http.DefaultClient, "http://"+nodes[1].HTTPAddr+"/active")
	harness.AwaitOK(t, http.DefaultClient, "http://"+nodes[1].HTTPAddr+"/")
	expect(t, cli(nodes[1], "release", "k", token), 0, "")
}

func TestResetIsRetried(t *testing.T) {
	t.Parallel()
	s := harness.StartServer(t, harness.Holdfastd)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.HTTPAddr})
	var hasReset atomic.Bool
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hasReset.Swap(true) {
			proxy.ServeHTTP(w, r)
			return
		}
		conn, _, _ := http.NewResponseController(w).Hijack()
		conn.(*net.TCPConn).SetLinger(0)
		conn.Close()
	}))
	defer balancer.Close()
	expect(t, cli(s, "--addr", balancer.URL, "status"), 0, "active")
}

func TestPythonClient(t *testing.T) {
	s := harness.StartServer(t, harness.Holdfastd)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // its imports are slow under Wine
	defer cancel()
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("TEST_PYTHON"), "python"), "-B", "testdata/client_test.py")
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../../../clients/python", "SERVER="+s.NativeAddr, "HOLDFASTD="+harness.Holdfastd.Path())
	cmd.Stdin = strings.NewReader("") // under Wine, Python accepts only pipes
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
