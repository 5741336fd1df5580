//go:build linux

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// What member can-stop allows is safe, and it refuses a second node until the first is back.
func TestMemberCanStop(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	followers := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == leader })
	a, b := followers[0], followers[1]
	a.runCLI(true, "voter", "member", "list")
	a.runCLI(false, "no node of that name", "member", "can-stop", "nobody")

	a.awaitCanStop(leader)
	lock := leader.acquireTimedLock("kept")
	leader.stop()
	s.awaitLeader(a, b).expectLockIntact(lock)
	a.runCLI(false, "the quorum needs 2 healthy voters", "member", "can-stop", b.name)
	a.runCLI(true, "down", "member", "list")
	a.awaitCanStop(leader)

	leader.start()
	a.awaitCanStop(b)
	b.kill()
	a.runCLI(false, "do not stop "+leader.name, "member", "can-stop", leader.name)
}

// Once can-stop agrees, the node that restarted last has the history, so a rolling restart keeps it.
func TestRollingRestartKeepsTheHistory(t *testing.T) {
	t.Parallel()
	const token = "the-operators-token"
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback, "HOLDFAST_AUTH_TOKEN="+token,
				"HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100")
			if mode == "raft" {
				s.assignDataDirs()
			}
			for _, n := range s.nodes {
				n.start()
			}
			await := func(via *node, args ...string) {
				harness.Poll(t, fmt.Sprint(args), func() bool {
					out, err := via.cliOutputAs(token, args...)
					if strings.Contains(string(out), "has not copied") {
						t.Errorf("%v: %s", args, out)
					}
					return err == nil
				})
			}
			await(s.nodes[0], "member", "can-stop", s.nodes[2].name)
			active := s.nodes[slices.IndexFunc(s.nodes, func(n *node) bool { return n.returnsOK("/active") })]
			await(active, "acquire", "report", "--lease", "10m")
			// A wait without a ticket is not replicated, so not even the Raft log brings it back.
			wait := harness.Acquire("report", time.Minute)
			wait.WaitMS = 1
			active.expectStatus(active.mustDialAs(token), wait, wire.StatusNotGranted)
			order := append(s.nodesExcept(active), active)
			for i, n := range order {
				next := order[(i+1)%len(order)]
				n.stop()
				n.start()
				harness.Poll(t, "readiness", func() bool { return n.returnsOK("/readyz") })
				await(next, "member", "can-stop", next.name)
				if out, err := n.cliOutputAs(token, "history", "--local"); !strings.Contains(string(out), "timeout") {
					t.Fatalf("%s lacks the history: %s %v", n.name, out, err)
				}
			}
		})
	}
}

// awaitCanStop asks n until it allows target to stop.
func (n *node) awaitCanStop(target *node) {
	n.t.Helper()
	harness.Poll(n.t, "permission to stop "+target.name, func() bool {
		_, err := n.cliOutput("member", "can-stop", target.name)
		return err == nil
	})
}
