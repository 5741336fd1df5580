//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

func (n *node) removeData(names ...string) {
	n.t.Helper()
	for _, name := range names {
		if err := os.RemoveAll(filepath.Join(n.dataDir(), name)); err != nil {
			n.t.Fatal(err)
		}
	}
}

func TestRaftFormsNoNewClusterOverLiveLeases(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	lock, last := leader.acquireTimedLock("k"), s.nodes[2]

	t.Log("a log without the member file, as an earlier release leaves it, gets one at the start")
	s.killAll()
	last.removeData("raft-member")
	last.start()
	last.awaitLog(`"started"`)
	last.kill()

	t.Log("all logs are lost")
	for _, n := range s.nodes {
		n.removeData("raft")
		n.start()
	}
	for _, n := range s.nodes {
		n.awaitLog("delete raft-member")
		n.awaitLog(`"started"`)
		n.runCLI(false, n.name+" does not serve while it has lost its Raft log", "status")
	}

	t.Log("the operator starts a new cluster")
	s.killAll()
	for _, n := range s.nodes {
		n.removeData("raft", "raft-member")
	}
	if next := s.startStoppedNodes().acquireTimedLock(lock.key); next.token <= lock.token {
		t.Errorf("token %d follows %d", next.token, lock.token)
	}
}

// A clean-up job deletes the data directories of running nodes. One of them is stopped before it notices.
func TestRaftNodeStopsWhenItsLogIsDeleted(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	leader.acquireTimedLock("k")
	trash := func(n *node) {
		if err := os.Rename(n.dataDir(), filepath.Join(t.TempDir(), "trash")); err != nil {
			t.Fatal(err)
		}
	}
	stopped := s.nodesExcept(leader)[0]
	trash(stopped)
	stopped.stop()
	stopped.awaitLog("the Raft log is gone")
	for _, n := range s.nodesExcept(stopped) {
		trash(n)
	}
	for _, n := range s.nodesExcept(stopped) {
		n.expectFailure(filepath.Join(n.dataDir(), "raft")) // a write may fail first
	}
	for _, n := range s.nodes { // as a supervisor would
		n.start()
		n.awaitLog("this node has lost its Raft log")
	}
}

func TestRaftRemembersAnIncompleteLog(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	n := s.nodesExcept(leader)[0]
	dir, backup := filepath.Join(n.dataDir(), "raft"), filepath.Join(t.TempDir(), "raft")
	n.kill()
	if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	s.startStoppedNodes()

	// With the third node down, the grant needs this node's acknowledgement.
	s.nodesExcept(leader, n)[0].kill()
	lock := leader.acquireTimedLock("k")
	s.startStoppedNodes()
	n.kill()
	n.removeData("raft")
	if err := os.Rename(backup, dir); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.expectFailure("was restored or lost writes")

	t.Log("it refuses to start even if no leader tells it again")
	for _, other := range s.nodesExcept(n) {
		other.kill()
	}
	n.start()
	n.expectFailure("cannot start", "was restored or lost writes", "move raft/ out")

	n.removeData("raft")
	s.startStoppedNodes().expectLockIntact(lock)
}
