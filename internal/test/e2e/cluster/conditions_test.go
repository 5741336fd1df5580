//go:build linux

package cluster

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// reloadWith replaces the file that one of the node's settings names, and has a running node reload it.
func (n *node) reloadWith(file, text string) {
	n.t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
	if n.isRunning() {
		mark := n.proc.Log.Mark()
		n.proc.Signal(syscall.SIGHUP)
		n.proc.Log.AwaitLine(n.t, "the reload", mark, func(l harness.Line) bool { return l.Field("msg") == "reloaded" })
	}
}

// A rotation of auth tokens shows as a warning until every node has the same ones, also in the middle
// of a rotation of the cluster secret.
func TestAuthDifferenceIsAWarning(t *testing.T) {
	t.Parallel()
	line := func(token string) string {
		return fmt.Sprintf(`{"name":"ops","scopes":["operate"],"sha256":"%x"}`+"\n", sha256.Sum256([]byte(token)))
	}
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback)
			s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, "old"}
			s.assignDataDirs()
			dir := t.TempDir()
			tokensOf := func(n *node) string { return filepath.Join(dir, n.name) }
			for i, n := range s.nodes {
				n.setEnv("HOLDFAST_TOKENS_FILE", tokensOf(n))
				n.reloadWith(tokensOf(n), line("old"))
				n.setEnv("HOLDFAST_CLUSTER_SECRET", []string{"the-old-secret,the-new-secret", "the-new-secret,the-old-secret"}[i%2])
			}
			s.startStoppedNodes()
			n1, n2 := s.nodes[0], s.nodes[1]
			expect := func(warning, metric string) {
				t.Helper()
				var out []byte
				pattern := regexp.MustCompile(`^Healthy: .*\n` + warning + `\n`)
				if !harness.Eventually(func() bool { out, _ = n1.cliOutputAs("old", "status"); return pattern.Match(out) }) {
					t.Fatalf("status lacks %q:\n%s", pattern, out)
				}
				n1.awaitBody("/metrics", "\nholdfast_auth_differs "+metric+"\n")
				if page := n1.awaitBody("/", "Healthy:"); strings.Contains(page, "auth tokens or access settings differ") != (warning != "") {
					t.Errorf("the dashboard disagrees with status:\n%s", out)
				}
				harness.Poll(t, "permission to stop n1", func() bool { _, err := n2.cliOutputAs("old", "member", "can-stop", "n1"); return err == nil })
			}
			expect("", "0")
			n2.reloadWith(tokensOf(n2), line("old")+line("new"))
			expect(`WARNING  n2: its auth tokens .* of n1 and n3;.*\n`, "1")
			for _, n := range s.nodesExcept(n2) {
				n.reloadWith(tokensOf(n), line("new")+line("old"))
			}
			expect("", "0")
		})
	}
}

func TestAuthDigestFollowsAnAutomaticReload(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	s := newCluster(t, 2)
	s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, "the-first-token"}
	var file string
	for _, n := range s.nodes {
		file = filepath.Join(t.TempDir(), "token")
		n.setEnv("HOLDFAST_AUTH_TOKEN_FILE", file)
		n.reloadWith(file, "the-first-token")
	}
	s.startStoppedNodes()
	s.nodes[0].awaitBody("/metrics", "\nholdfast_auth_differs 0\n")
	if err := os.WriteFile(file, []byte("the-second-token"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.nodes[0].awaitBody("/metrics", "\nholdfast_auth_differs 1\n")
}

// A node that has reloaded its cluster secret can still be compared with one that has only the new secret.
func TestAuthDigestFollowsAReloadedClusterSecret(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 2)
	n1, n2 := s.nodes[0], s.nodes[1]
	file := filepath.Join(t.TempDir(), "secret")
	n1.setEnv("HOLDFAST_CLUSTER_SECRET", "")
	n1.setEnv("HOLDFAST_CLUSTER_SECRET_FILE", file)
	n1.reloadWith(file, "the-old-secret")
	n1.start()
	n1.awaitBody("/livez", "ok")
	n1.reloadWith(file, "the-new-secret")
	n2.setEnv("HOLDFAST_CLUSTER_SECRET", "the-new-secret")
	n2.setEnv("HOLDFAST_TRUSTED_ORIGINS", "https://app.example")
	n2.start()
	for _, n := range s.nodes {
		n.awaitBody("/metrics", "\nholdfast_auth_differs 1\n")
	}
}

// Beside a refused node, only the side with a majority is ready, although both grant locks.
func TestReadinessBesideARefusedNode(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"HOLDFAST_CLUSTER_SECRET", "HOLDFAST_PEERS"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3, harness.DefaultFailureTimeout)
			n1, n2, stranger := s.nodes[0], s.nodes[1], s.nodes[2]
			if setting == "HOLDFAST_PEERS" { // it serves at once, and its refusal would keep the others from becoming active
				n1.start()
				n2.start()
				s.awaitLeader(n1, n2)
				stranger.setEnv(setting, stranger.name+"="+stranger.url())
				stranger.start()
			} else {
				stranger.setEnv(setting, "another-secret-for-tests")
				stranger.start()
				stranger.awaitRole("active")
				n1.start()
				n2.start()
			}
			const warning = `"trouble":"nodes that refuse it`
			harness.Poll(t, "readiness of the majority only", func() bool {
				_, majority, _ := n1.get("/v1/cluster")
				_, minority, _ := stranger.get("/v1/cluster")
				return strings.Contains(majority, warning) && n1.returnsOK("/readyz") &&
					strings.Contains(minority, warning) && stranger.returnsOK("/active") && !stranger.returnsOK("/readyz")
			})
			if _, body, _ := stranger.get("/readyz?verbose"); strings.Contains(body, "refuse") || strings.Contains(body, "n1") {
				t.Errorf("the probe reveals details: %s", body)
			}
		})
	}
}
