//go:build linux

package cluster

import (
	"slices"
	"testing"

	"holdfast/internal/test/harness"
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

// awaitCanStop asks n until it allows target to stop.
func (n *node) awaitCanStop(target *node) {
	n.t.Helper()
	harness.Poll(n.t, "permission to stop "+target.name, func() bool {
		_, err := n.cliOutput("member", "can-stop", target.name)
		return err == nil
	})
}
