//go:build unix

package access

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
)

// renewalCluster is three nodes that trust one CA, and their clients.
type renewalCluster struct {
	t       *testing.T
	servers []*harness.Server
	pair    certstest.Pair // of n2
	cliCAs  string         // the CLI's CA file; at first it has both CAs, which client trusts too
	client  *http.Client
}

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	check(t, err)
	return string(text)
}

func startRenewalCluster(t *testing.T, cas authorities, mode, standby string) *renewalCluster {
	c := &renewalCluster{t: t, cliCAs: writeFile(t, readFile(t, cas.trusted.File)+readFile(t, cas.other.File))}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, c.cliCAs)))
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}, Timeout: harness.Timeout}
	cluster := harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, "HOLDFAST_TLS_CA="+cas.trusted.File,
		"HOLDFAST_AUTH_TOKEN="+clientToken, "HOLDFAST_HTTP_STANDBY="+standby, "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100")
	cluster.Scheme = "https"
	for _, n := range cluster.Nodes {
		pair := cas.trusted.Issue(t, certstest.Valid, n.Name, "127.0.0.1")
		n.Env = []string{"HOLDFAST_TLS_CERT=" + pair.Cert, "HOLDFAST_TLS_KEY=" + pair.Key, "HOLDFAST_DATA_DIR=" + t.TempDir()}
		if n.Name == "n2" {
			c.pair = pair
		}
	}
	c.servers = cluster.Start(t)
	return c
}

// renew replaces the certificate of n2, and waits until the node has loaded it.
func (c *renewalCluster) renew(with certstest.Pair) {
	n2 := c.servers[1]
	check(c.t, os.Rename(with.Cert, c.pair.Cert))
	check(c.t, os.Rename(with.Key, c.pair.Key))
	mark := n2.Log.Mark()
	n2.Signal(syscall.SIGHUP)
	n2.Log.AwaitLine(c.t, "the reload", mark, func(l harness.Line) bool { return strings.Contains(l.Text, "msg=reloaded") })
}

func (c *renewalCluster) get(n *harness.Server, path string) string {
	r, err := http.NewRequest("GET", "https://"+n.HTTPAddr+path, nil)
	check(c.t, err)
	r.Header.Set("X-Holdfast-Auth", clientToken)
	response, err := c.client.Do(r)
	check(c.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(c.t, err)
	if response.StatusCode != http.StatusOK {
		c.t.Errorf("%s: status %d", path, response.StatusCode)
	}
	return string(body)
}

// awaitCLI repeats a command at n3 until it succeeds with output that matches pattern.
func (c *renewalCluster) awaitCLI(args, pattern string) string {
	c.t.Helper()
	var out []byte
	if !harness.Eventually(func() bool {
		cmd := exec.Command(harness.Holdfast.Path(), append(strings.Fields(args), "--http", "https://"+c.servers[2].HTTPAddr)...)
		cmd.Env = []string{"HOLDFAST_TLS_CA=" + c.cliCAs, "HOLDFAST_AUTH_TOKEN=" + clientToken}
		var err error
		out, err = cmd.Output()
		return err == nil && regexp.MustCompile(pattern).Match(out)
	}) {
		c.t.Fatalf("%s: no success with %q in:\n%s", args, pattern, out)
	}
	return string(out)
}

// expectHealthy checks that the cluster is healthy, and that only n2 warns, with that reason. An
// empty reason means that no node does.
func (c *renewalCluster) expectHealthy(reason string) {
	c.t.Helper()
	line, field := "", ""
	if reason != "" {
		line = "WARNING  n2: peers may refuse this node's certificate.*" + reason + ".*\n"
		field = `(?s:.*)"certificate_warning"`
	}
	c.awaitCLI("member can-stop n2", "")
	c.awaitCLI("status", "^Healthy: .*\n"+line+"\n")
	var status struct {
		Nodes []struct {
			Warning string `json:"certificate_warning"`
		}
	}
	check(c.t, json.Unmarshal([]byte(c.awaitCLI("status -o json", `"health": ?"",\s*"problems": ?\[\]`+field)), &status))
	for i, n := range c.servers {
		warns := i == 1 && reason != ""
		for where, shown := range map[string]bool{
			"JSON":      status.Nodes[i].Warning != "",
			"API":       strings.Contains(c.get(n, "/v1/node"), `"certificate_warning":"peers may refuse`),
			"dashboard": strings.Contains(c.get(n, "/"), "peers may refuse"),
			"metrics":   !strings.Contains(c.get(n, "/metrics"), "\nholdfast_certificate_warning 0\n"),
		} {
			if shown != warns {
				c.t.Errorf("n%d, %s: warns %v, want %v", i+1, where, shown, warns)
			}
		}
		if body := c.get(n, "/readyz"); strings.Contains(body, "certificate") {
			c.t.Errorf("n%d warns in /readyz, which needs no auth token: %s", i+1, body)
		}
	}
}

// expectRefusalByCLI checks that status still warns of n2 if it has the nodes' CA file, and so cannot
// ask n2 itself.
func (c renewalCluster) expectRefusalByCLI(ca string) {
	c.t.Helper()
	c.cliCAs = ca
	c.awaitCLI("status", "^Healthy: .*\nWARNING  n2: .*certificate.*unknown authority.*\n\n")
}

// A renewal that peers would refuse shows while the links are still open, as a warning only.
func TestBadRenewalShowsBeforeTheOutage(t *testing.T) {
	t.Parallel()
	for mode, standby := range map[string]string{"priority": "redirect", "raft": "forward"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			harness.Slow(t)
			cas := newAuthorities(t)
			c := startRenewalCluster(t, cas, mode, standby)
			c.expectHealthy("")
			c.renew(cas.issue(t, otherCA, "127.0.0.1"))
			awaitLog(t, c.servers[1], "level=WARN .*peers may refuse.*unknown authority")
			c.expectHealthy("unknown authority")
			c.expectRefusalByCLI(cas.trusted.File)
			c.renew(cas.issue(t, noDefect, "127.0.0.1"))
			c.expectHealthy("")
		})
	}
}
