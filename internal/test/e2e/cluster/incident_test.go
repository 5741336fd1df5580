//go:build linux

package cluster

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// With forwarding, authentication and limits all on, a standby shows a token that is limited to a
// prefix its finished job, no other key, and the cluster's health as nodes fail.
func TestIncidentViewsAtAStandby(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			tokens := writeTokensFile(t, map[string]string{"ops": "operate"})
			ops, err := os.ReadFile(tokens)
			if err != nil {
				t.Fatal(err)
			}
			team := `{"name":"team","scopes":["lock","read"],"prefixes":["team/"],"sha256":"%x"}` + "\n"
			if err := os.WriteFile(tokens, fmt.Appendf(ops, team, sha256.Sum256([]byte("team"))), 0o600); err != nil {
				t.Fatal(err)
			}
			s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback, "HOLDFAST_SUSPICION=2s", "HOLDFAST_TOKENS_FILE="+tokens,
				"HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_MAX_KEYS=100", "HOLDFAST_MAX_LEASE=10m",
				"HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=100")
			s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, "team"}
			s.assignDataDirs()
			active := s.startStoppedNodes()
			standbys := s.nodesExcept(active)
			standby := standbys[0]

			// The hidden key comes first, so a view that has the second job has both.
			for _, job := range [][2]string{{"ops", "hidden/job"}, {"team", "team/job"}} {
				if out, err := standby.cliOutputAs(job[0], "run", job[1], "--hold-at-least", "5m", "--", "/bin/true"); err != nil {
					t.Fatalf("run %s: %v\n%s", job[1], err, out)
				}
			}
			standby.awaitViews("ls", `team/job +held .*\(finished, kept\)`, "/ui/locks", `(?s)team/job.*>finished, kept<`)

			standbys[1].kill()
			standby.awaitViews("status", `^Degraded: .*`+standbys[1].name, "/", `<div id="health"[^>]*><p[^>]*><strong>Degraded:`)
			if mode == "raft" {
				active.kill()
				standby.awaitViews("status", `^No service: `, "/", `<div id="health"[^>]*><p[^>]*><strong>No service:`)
			}
		})
	}
}

// cliOutputAs runs holdfast against both ports of the node with an auth token.
func (n *node) cliOutputAs(authToken string, args ...string) ([]byte, error) {
	cmd := cliCommand(timeoutContext(n.t), append([]string{"--addr", n.nativeAddr(), "--http", n.url()}, args...)...)
	cmd.Env = []string{"HOLDFAST_AUTH_TOKEN=" + authToken}
	return cmd.CombinedOutput()
}

// awaitViews waits until a command's output and a dashboard page match their patterns for the token
// "team". Neither may show the key outside its prefix.
func (n *node) awaitViews(command, wantOutput, path, wantPage string) {
	n.t.Helper()
	await := func(name, want string, read func() (string, error)) {
		n.t.Helper()
		var text string
		var err error
		pattern := regexp.MustCompile(want)
		if !harness.Eventually(func() bool { text, err = read(); return pattern.MatchString(text) }) {
			n.t.Fatalf("%s does not match %q (%v):\n%s", name, want, err, text)
		}
		if strings.Contains(text, "hidden/") {
			n.t.Errorf("%s shows a key outside the token's prefix:\n%s", name, text)
		}
	}
	await("holdfast "+command, wantOutput, func() (string, error) {
		out, err := n.cliOutputAs("team", command)
		return string(out), err
	})
	await("the page "+path, wantPage, func() (string, error) {
		_, page, err := n.get(path)
		return strings.ReplaceAll(page, "<wbr>", ""), err
	})
}
