//go:build linux

package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// earthRoundTrip is the longest round trip for which the defaults must work.
const earthRoundTrip = 400 * time.Millisecond

var (
	siteRoundTrip = flag.Duration("round-trip", earthRoundTrip, "between the nodes of TestDistantNodes")
	siteSuspicion = flag.String("suspicion", "1s", "HOLDFAST_SUSPICION of TestDistantNodes")
)

// maxQueueWait is the longest round trip that a link's flow control aims at, plus a few fragments.
const maxQueueWait = 800 * time.Millisecond

// siteTimeout limits each wait for nodes at sites.
const siteTimeout = time.Minute

// siteCluster has one node at each of three sites, with TLS, names and otherwise the defaults.
type siteCluster struct {
	t     *testing.T
	nodes []*siteNode
	env   []string // of every node
	ca    *certstest.Authority
	tls   *tls.Config
}

type siteNode struct {
	*site
	*harness.Process // nil before the first start
	nodeName         string
	dataDir          string
}

func newSiteCluster(t *testing.T, roundTrip time.Duration, env ...string) *siteCluster {
	c := &siteCluster{t: t, ca: certstest.New(t, "ca"), tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	var peers, names []string
	for i, s := range newSites(t, 3, roundTrip) {
		c.nodes = append(c.nodes, &siteNode{site: s, nodeName: fmt.Sprint("n", i+1), dataDir: t.TempDir()})
		peers, names = append(peers, fmt.Sprintf("n%d=https://%s:7621", i+1, s.name)), append(names, s.name)
	}
	pem, err := os.ReadFile(c.ca.File)
	if err != nil {
		t.Fatal(err)
	}
	c.tls.RootCAs.AppendCertsFromPEM(pem)
	c.tls.ServerName = names[0]
	pair := c.ca.Issue(t, certstest.Valid, names...)
	c.env = append([]string{"HOLDFAST_PEERS=" + strings.Join(peers, ","), "HOLDFAST_CLUSTER_SECRET=" + clusterSecret,
		"HOLDFAST_NATIVE_ADDR=0.0.0.0:7620", "HOLDFAST_HTTP_ADDR=0.0.0.0:7621", "HOLDFAST_ALLOW_ANONYMOUS=true",
		"HOLDFAST_TLS_CERT=" + pair.Cert, "HOLDFAST_TLS_KEY=" + pair.Key, "HOLDFAST_TLS_CA=" + c.ca.File}, env...)
	return c
}

func (c *siteCluster) start(nodes ...*siteNode) {
	for _, n := range nodes {
		cmd := exec.Command(harness.Holdfastd.Path())
		cmd.Env = slices.Concat(c.env, []string{"HOLDFAST_NODE=" + n.nodeName, "HOLDFAST_DATA_DIR=" + n.dataDir})
		n.Process = harness.StartWith(c.t, cmd, n.startCommand)
	}
}

// dialAt connects to a port of n from its own site.
func (c *siteCluster) dialAt(ctx context.Context, n *siteNode, port string) (net.Conn, error) {
	nc, err := n.dial(ctx, "tcp", net.JoinHostPort(n.ip, port))
	if err != nil {
		return nil, err
	}
	return tls.Client(nc, c.tls), nil
}

// request sends a GET to n, or a POST if there is a body. The status is 0 without a response.
func (c *siteCluster) request(n *siteNode, path, body string) (status int, text string) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dialAt(ctx, n, "7621") }
	client := &http.Client{Timeout: siteTimeout, Transport: &http.Transport{DialTLSContext: dial, DisableKeepAlives: true}}
	method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[body == ""]
	request, _ := http.NewRequest(method, "https://"+n.name+":7621"+path, strings.NewReader(body))
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	received, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(received)
}

func (c *siteCluster) responds(n *siteNode, path string) bool {
	status, _ := c.request(n, path, "")
	return status == http.StatusOK
}

// cli runs the CLI at the site of n, with the addresses of the given nodes.
func (c *siteCluster) cli(n *siteNode, known []*siteNode, args ...string) (code int, output string) {
	var addrs []string
	for _, other := range known {
		addrs = append(addrs, other.name+":7620")
	}
	cmd := exec.Command(harness.Holdfast.Path(), args...)
	cmd.Env = []string{"HOLDFAST_ADDRS=" + strings.Join(addrs, ","), "HOLDFAST_TLS_CA=" + c.ca.File}
	p := harness.StartWith(c.t, cmd, n.startCommand)
	select {
	case <-p.Exited():
	case <-time.After(siteTimeout):
	}
	return p.Wait(), p.Log.Text()
}

func (c *siteCluster) mustRun(n *siteNode, known []*siteNode, want string, args ...string) {
	c.t.Helper()
	code, output := c.cli(n, known, args...)
	for deadline := time.Now().Add(siteTimeout); strings.Contains(output, "slow disk") && time.Now().Before(deadline); {
		code, output = c.cli(n, known, args...) // one slow write on a busy machine is reported for ten seconds
	}
	if code != 0 || !strings.Contains(output, want) || strings.Contains(output, "WARNING") {
		c.t.Fatalf("holdfast %v at %s: exit code %d, want 0 and %q:\n%s", args, n.name, code, want, output)
	}
}

// await polls done, and fails the test if two nodes are active meanwhile.
func (c *siteCluster) await(what string, done func(active *siteNode) bool) *siteNode {
	c.t.Helper()
	for deadline := time.Now().Add(siteTimeout); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		active := slices.DeleteFunc(slices.Clone(c.nodes), func(n *siteNode) bool { return !c.responds(n, "/active") })
		if len(active) > 1 && c.responds(active[0], "/active") { // otherwise a switchover came between the requests
			c.t.Fatalf("%s and %s are both active, in the wait for %s", active[0].nodeName, active[1].nodeName, what)
		}
		if len(active) == 1 && done(active[0]) {
			return active[0]
		}
	}
	c.t.Fatalf("timed out waiting for %s", what)
	return nil
}

// awaitSettled waits until want is active, and all nodes know that, are in sync and have copied the history.
func (c *siteCluster) awaitSettled(want *siteNode) {
	c.t.Helper()
	isUnsettled := func(n *siteNode) bool {
		_, view := c.request(n, "/v1/cluster", "")
		_, about := c.request(n, "/v1/node", "")
		return !c.responds(n, "/readyz") || !strings.Contains(about, `"history_copy":"complete"`) ||
			!strings.Contains(view, `"active":{"name":"`+want.nodeName) || (n == want && strings.Count(view, `"synced":true`) < len(c.nodes))
	}
	c.await(want.nodeName+" to be active with all nodes in sync", func(active *siteNode) bool {
		return active == want && !slices.ContainsFunc(c.nodes, isUnsettled)
	})
}

// wantAcquire tries the same key at n as every other call.
func (c *siteCluster) wantAcquire(n *siteNode, want int) {
	c.t.Helper()
	if status, text := c.request(n, "/v1/acquire", `{"key":"deploy","lease":600,"try":true}`); status != want {
		c.t.Fatalf("an acquire at %s: %d %s, want %d", n.nodeName, status, text, want)
	}
}

func forBothModes(t *testing.T, test func(t *testing.T, modeEnv string)) {
	harness.FullTier(t)
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			test(t, "HOLDFAST_CLUSTER_MODE="+mode)
		})
	}
}

// Every two nodes are as far apart as two places on Earth can be.
func TestDistantNodes(t *testing.T) {
	forBothModes(t, func(t *testing.T, modeEnv string) {
		c := newSiteCluster(t, *siteRoundTrip, modeEnv, "HOLDFAST_SUSPICION="+*siteSuspicion, "HOLDFAST_HTTP_STANDBY=forward")
		n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
		c.start(c.nodes...)
		c.awaitSettled(n1)
		c.mustRun(n3, c.nodes, "Healthy", "status")
		if *siteRoundTrip <= earthRoundTrip { // the CLI learns of a longer one only from the first node that responds
			c.mustRun(n3, c.nodes[1:2], "Healthy", "status")
		}
		c.wantAcquire(n3, http.StatusOK)

		t.Log("switchover")
		c.mustRun(n3, c.nodes, "n2 is the active", "handoff", "n2", "--yes")
		c.awaitSettled(n2)
		c.wantAcquire(n1, http.StatusConflict)

		t.Log("failover")
		n2.Kill()
		c.wantAcquire(c.await("a successor", func(*siteNode) bool { return true }), http.StatusConflict)
		c.start(n2)
		c.awaitSettled(n1)

		for _, n := range slices.Backward(c.nodes) {
			t.Log("restart of", n.nodeName)
			c.mustRun(n, c.nodes, "", "member", "can-stop", n.nodeName)
			if code := n.Stop(); code != 0 {
				t.Fatalf("%s exited with %d", n.nodeName, code)
			}
			if n == n1 && !strings.Contains(n.Log.Text(), "from=active role=standby") {
				t.Fatal("n1 stopped without a switchover")
			}
			c.start(n)
			c.awaitSettled(n1)
			c.wantAcquire(n2, http.StatusConflict)
		}
		c.mustRun(n1, c.nodes, "Healthy", "status")
	})
}

// churn acquires count long keys at n, and releases all but every eighth.
func (c *siteCluster) churn(n *siteNode, count int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), siteTimeout)
	defer cancel()
	nc, err := c.dialAt(ctx, n, "7620")
	if err != nil {
		c.t.Fatal(err)
	}
	p := harness.NewPipeline(nc, nil)
	defer p.Close()
	if err := p.Hello(ctx); err != nil {
		c.t.Fatal(err)
	}
	key := func(i int) string { return fmt.Sprintf("batch/%0400d", i) }
	var acquires, releases []wire.Request
	for i := range count {
		acquires = append(acquires, harness.Try(key(i), 10*time.Minute))
	}
	for i, grant := range c.exchangeAll(ctx, p, acquires) {
		if grant.Token == 0 {
			c.t.Fatalf("acquire %d: status %c", i, grant.Status)
		}
		if i%8 != 0 {
			releases = append(releases, harness.Release(key(i), grant.Token))
		}
	}
	c.exchangeAll(ctx, p, releases)
}

// exchangeAll pipelines the requests in groups. p reads nothing while it sends, and a node disconnects a
// client that leaves too many responses unread.
func (c *siteCluster) exchangeAll(ctx context.Context, p *harness.Pipeline, requests []wire.Request) (replies []wire.Reply) {
	c.t.Helper()
	for group := range slices.Chunk(requests, 1000) {
		responses := make([]<-chan wire.Reply, len(group))
		for i, r := range group {
			responses[i], _ = p.Send(r) // Await reports a failure
		}
		for _, response := range responses {
			reply, err := p.Await(ctx, response)
			if err != nil {
				c.t.Fatalf("request %d: %v", len(replies), err)
			}
			replies = append(replies, reply)
		}
	}
	return replies
}

// heldAt returns the number of locks in the table of n.
func (c *siteCluster) heldAt(n *siteNode) (held int) {
	_, metrics := c.request(n, "/metrics", "")
	_, rest, _ := strings.Cut(metrics, "\nholdfast_held ")
	fmt.Sscan(rest, &held)
	return held
}

// n3 is behind 3 Mbit/s and a queue of four seconds. It receives a backlog, and after a restart the
// state and the history.
func TestSlowLinkWithDeepQueue(t *testing.T) {
	forBothModes(t, func(t *testing.T, modeEnv string) {
		c := newSiteCluster(t, 20*time.Millisecond, modeEnv)
		n1, n3 := c.nodes[0], c.nodes[2]
		n3.limitRate(3e6)
		c.start(c.nodes...)
		c.awaitSettled(n1)
		const count = 8000
		catchUp := func(what string) {
			t.Helper()
			c.await(what, func(*siteNode) bool { return c.heldAt(n3) == count/8 })
			c.awaitSettled(n1)
			wait := n3.takeLongestWait()
			t.Logf("%s: packets waited up to %v", what, wait)
			if wait > maxQueueWait || strings.Contains(n3.Log.Text(), "silent for") {
				t.Fatalf("%s has delayed the heartbeats", what)
			}
		}
		c.churn(n1, count)
		c.await("n3 to have more keys than remain held", func(*siteNode) bool { return c.heldAt(n3) > count/8 })
		catchUp("the backlog")
		n3.Kill()
		c.start(n3)
		catchUp("the restart")
	})
}
