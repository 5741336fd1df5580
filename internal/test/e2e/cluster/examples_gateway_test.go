//go:build linux

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
)

// gateway is a Raft cluster behind one of the proxies in examples/proxy, with example clients that
// know only its URL.
type gateway struct {
	*proxiedCluster
	url      string           // for the next client: the proxy, with the base path
	pages    string           // serves examples/browser
	lease    string           // in seconds, for the next script
	idleTab  *browsertest.Tab // for the next page, because a new tab costs a second of CPU time
	contests []*contest
	probed   int // the index of the node that lookUp asks
}

// contest is the copies of one example that compete for its key.
type contest struct {
	example
	holder, waiter exampleClient
	token          uint64 // the holder's
	all            []exampleClient
}

// startGateway starts the cluster with the settings that the proxy's configuration file lists.
func startGateway(t *testing.T, file string, examples ...example) *gateway {
	pages := httptest.NewServer(http.FileServer(http.Dir(repoRoot + "/examples/browser")))
	t.Cleanup(pages.Close)
	config := readRepoFile(t, "examples/proxy/"+file)
	env := append(regexp.MustCompile(`HOLDFAST_\w+=\S+`).FindAllString(config, -1), raftMode, "HOLDFAST_TRUSTED_ORIGINS="+pages.URL,
		"HOLDFAST_SUSPICION=3s") // opening a tab can stall a small machine for a second
	g := &gateway{proxiedCluster: newProxiedCluster(t, 3, env...), pages: pages.URL, lease: "300"}
	g.assignDataDirs()
	g.startStoppedNodes()

	front := g.nodes[0].host + ":8080"
	addresses := map[string]string{"127.0.0.1:8080": front}
	for i, n := range g.nodes {
		addresses[fmt.Sprintf("10.0.0.%d:7621", i+1)] = n.host + ":" + httpPort
	}
	startExampleProxy(t, file, replaceEach(t, config, addresses))
	g.url = "http://" + front + "/locks"
	harness.Poll(t, "the proxy", func() bool { return getJSON(g.url+"/v1/locks", new(any)) })
	for _, e := range examples {
		g.contests = append(g.contests, &contest{example: e})
	}
	return g
}

func startExampleProxy(t *testing.T, file, config string) {
	dir := t.TempDir()
	path := filepath.Join(dir, file)
	cmd := exec.Command("/usr/sbin/haproxy", "-db", "-n", "200", "-f", path)
	if file == "nginx.conf" {
		cmd = exec.Command("/usr/sbin/nginx", "-p", dir, "-e", "stderr", "-c", path)
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			config += kind + "_temp_path tmp;\n"
		}
		config = "daemon off; master_process off; pid pid; events {}\nhttp { access_log off;\n" + config + "}\n"
	}
	harness.Need(t, cmd.Path)
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p := harness.Start(t, cmd)
	if file == "haproxy.cfg" { // it starts with every node up, and ends a standby's requests at its first health check
		p.Log.AwaitLine(t, "the standbys to be marked down", 0, func(l harness.Line) bool { return strings.Contains(l.Text, " 1 active and ") })
	}
}

// probeClient has a short timeout, because a node may be frozen.
var probeClient = &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func getJSON(url string, into any) bool {
	r, err := probeClient.Get(url)
	if err != nil {
		return false
	}
	defer r.Body.Close()
	return r.StatusCode == http.StatusOK && json.NewDecoder(r.Body).Decode(into) == nil
}

// keyState is the response of /v1/lock.
type keyState struct {
	Holders []struct {
		Token       uint64
		ExtendedAgo *float64 `json:"extended_ago"`
	}
	Waiters []struct {
		Connected bool
		Ticket    string
	}
}

// token returns the holder's token, or 0 if the key is free.
func (k keyState) token() uint64 {
	if len(k.Holders) == 0 {
		return 0
	}
	return k.Holders[0].Token
}

// lookUp returns the state of a key, or false if the node that it asks cannot tell.
func (g *gateway) lookUp(key string) (k keyState, ok bool) {
	ok = getJSON(g.nodes[g.probed].url()+"/locks/v1/lock?key="+url.QueryEscape(key), &k)
	if !ok {
		g.probed = (g.probed + 1) % len(g.nodes)
	}
	return k, ok
}

// observe returns the state of c's key. It fails the test if two clients claim the lock, or one that
// the cluster does not name as the holder.
func (g *gateway) observe(c *contest) (k keyState, ok bool) {
	g.t.Helper()
	var before []exampleClient
	for _, client := range c.all {
		if holds(client) {
			before = append(before, client)
		}
	}
	k, ok = g.lookUp(c.key)
	claims := 0
	for _, client := range before {
		token, still := client.claim()
		if !still {
			continue
		}
		if claims++; claims > 1 {
			g.t.Fatalf("%s: two holders", c.name)
		}
		if ok && (k.token() == 0 || token != 0 && token != k.token()) {
			g.t.Fatalf("%s claims the lock (token %d), but the holder is %d", c.name, token, k.token())
		}
	}
	return k, ok
}

func holds(c exampleClient) bool {
	_, holds := c.claim()
	return holds
}

// hangTimeout is how long a client may take to react. It covers the page's lease and a few requests
// that time out, but not the scripts' lease: they have to release.
const hangTimeout = 90 * time.Second

// await observes all contests until done has returned true for each.
func (g *gateway) await(what string, done func(*contest, keyState) bool) {
	g.t.Helper()
	start := time.Now()
	for finished := map[*contest]bool{}; len(finished) < len(g.contests); time.Sleep(100 * time.Millisecond) {
		for _, c := range g.contests {
			switch k, ok := g.observe(c); {
			case finished[c]:
			case ok && done(c, k):
				finished[c] = true
			case time.Since(start) > hangTimeout:
				g.t.Fatalf("%s: timed out waiting until %s; the key: %+v", c.name, what, k)
			}
		}
	}
	g.t.Logf("%4.1f s until %s", time.Since(start).Seconds(), what)
}

func (g *gateway) each(do func(*contest)) {
	for _, c := range g.contests {
		do(c)
	}
}

func (g *gateway) startClient(c *contest) exampleClient {
	client := c.start(g, c.key)
	c.all = append(c.all, client)
	return client
}

func (g *gateway) startHolders() {
	g.t.Helper()
	g.each(func(c *contest) { c.holder = g.startClient(c) })
	g.awaitHolders()
}

func (g *gateway) awaitHolders() {
	g.t.Helper()
	g.await("the client holds the lock", func(c *contest, k keyState) bool {
		if code, exited := c.holder.exitCode(); exited {
			g.t.Fatalf("%s exited with %d instead of taking the lock", c.name, code)
		}
		// k may be older than the claim, so accept only a token that differs from the previous holder's.
		if !holds(c.holder) || k.token() <= c.token {
			return false
		}
		c.token = k.token()
		return true
	})
}

func (g *gateway) startWaiters() {
	g.t.Helper()
	g.each(func(c *contest) { c.waiter = g.startClient(c) })
	g.await("a second client waits", func(_ *contest, k keyState) bool { return len(k.Waiters) > 0 })
}

// expectLocksKept waits until every holder has extended its first grant, if it extends at all.
func (g *gateway) expectLocksKept() {
	g.t.Helper()
	since := time.Now()
	g.await("the holder extends its lock", func(c *contest, k keyState) bool {
		if k.token() != c.token {
			g.t.Fatalf("%s lost its lock: the holder is %d, not %d", c.name, k.token(), c.token)
		}
		ago := k.Holders[0].ExtendedAgo
		return holds(c.holder) && (!c.extends || ago != nil && *ago < time.Since(since).Seconds()-probeClient.Timeout.Seconds())
	})
}

// finishHolders ends the holders' work, and expects them to exit with 0.
func (g *gateway) finishHolders() {
	g.t.Helper()
	g.each(func(c *contest) { c.holder.finish() })
	g.await("the holder exits", func(c *contest, k keyState) bool {
		code, exited := c.holder.exitCode()
		if code != 0 {
			g.t.Fatalf("%s exited with %d", c.name, code)
		}
		return exited
	})
}

// promoteWaiters expects the waiters to get the locks.
func (g *gateway) promoteWaiters() {
	g.t.Helper()
	g.each(func(c *contest) { c.holder, c.waiter = c.waiter, nil })
	g.awaitHolders()
}

func (g *gateway) expectKeysFree() {
	g.t.Helper()
	g.await("the key is free", func(_ *contest, k keyState) bool { return len(k.Holders)+len(k.Waiters) == 0 })
}

// expectNoExpiry fails the test if the active node has seen a lease expire: a client could have released it.
func (g *gateway) expectNoExpiry() {
	g.t.Helper()
	var history struct{ Items []struct{ Key string } }
	harness.Poll(g.t, "the history", func() bool { return getJSON(g.url+"/v1/history?outcome=expired", &history) })
	if len(history.Items) > 0 {
		g.t.Errorf("left to expire: %v", history.Items)
	}
}
