//go:build linux

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

const (
	raftMode   = "HOLDFAST_CLUSTER_MODE=raft"
	noFailback = "HOLDFAST_PREEMPT=false"
)

// startRaft starts a cluster in Raft mode and returns it with its leader.
func startRaft(t *testing.T, n int, env ...string) (*testCluster, *node) {
	t.Helper()
	s := newCluster(t, n, append([]string{raftMode, noFailback}, env...)...)
	s.assignDataDirs()
	return s, s.startStoppedNodes()
}

func (s *testCluster) assignDataDirs() {
	for _, n := range s.nodes {
		n.setEnv("HOLDFAST_DATA_DIR", s.t.TempDir())
	}
}

func (s *testCluster) randomNode() *node { return s.nodes[s.rand.IntN(len(s.nodes))] }

// startStoppedNodes starts the nodes that are not running, and returns the leader once all are in sync.
func (s *testCluster) startStoppedNodes() *node {
	s.t.Helper()
	for _, n := range s.nodes {
		if !n.isRunning() {
			n.start()
		}
	}
	return s.awaitLeader(s.nodes...)
}

// awaitLeader waits until one of the nodes is active and the others are in sync, and returns the
// active one.
func (s *testCluster) awaitLeader(nodes ...*node) (leader *node) {
	s.t.Helper()
	harness.Poll(s.t, "a leader with followers in sync", func() bool {
		rest := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.returnsOK("/standby") && n.returnsOK("/readyz") })
		if len(rest) != 1 {
			return false
		}
		leader = rest[0]
		return leader.returnsOK("/active")
	})
	return leader
}

func (n *node) returnsOK(path string) bool {
	code, _, _ := n.get(path)
	return code == http.StatusOK
}

func (n *node) awaitVoters(want int) {
	n.t.Helper()
	harness.Poll(n.t, fmt.Sprintf("%d voters, all reachable", want), func() bool {
		var view struct {
			Raft struct {
				Voters, Reachable int
				Members           []any
			}
		}
		_, body, _ := n.get("/v1/cluster")
		return json.Unmarshal([]byte(body), &view) == nil && view.Raft.Voters == want && view.Raft.Reachable == want && len(view.Raft.Members) == want
	})
}

func (n *node) awaitLog(text string) {
	n.t.Helper()
	n.proc.Log.AwaitLine(n.t, text, 0, func(l harness.Line) bool { return strings.Contains(l.Text, text) })
}

// expectFailure waits until the node has exited with an error that includes all texts.
func (n *node) expectFailure(texts ...string) {
	n.t.Helper()
	if code := n.proc.Wait(); code <= 0 {
		n.t.Errorf("%s exited with code %d", n.name, code)
	}
	for _, text := range texts {
		n.awaitLog(text)
	}
}

func timeoutContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// callAPI sends a request to the node's HTTP API and expects success.
func (n *node) callAPI(path string, body any) jsonReply {
	n.t.Helper()
	c := newHTTPTransport(n)
	defer c.close()
	reply, err := c.call(timeoutContext(n.t), path, body)
	if err != nil || reply.Code != "" {
		n.t.Fatalf("%s%s: %s, %v", n.name, path, reply.Code, err)
	}
	return reply
}

// runCLI runs holdfast against the node. It checks that the command succeeds or fails as specified,
// and that the output contains text.
func (n *node) runCLI(succeeds bool, text string, args ...string) {
	n.t.Helper()
	if out, err := n.cliOutput(args...); (err == nil) != succeeds || !strings.Contains(string(out), text) {
		n.t.Fatalf("holdfast %v: %v, want success %v and %q in:\n%s", args, err, succeeds, text, out)
	}
}

// cliOutput runs holdfast against the node and returns its stdout and stderr.
func (n *node) cliOutput(args ...string) ([]byte, error) {
	n.t.Helper()
	return cliCommand(timeoutContext(n.t), append(args, "--http", n.url())...).CombinedOutput()
}

// cliCommand prepares holdfast with an empty environment.
func cliCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, harness.Holdfast.Path(), args...)
	cmd.Env = []string{}
	return cmd
}
