//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// All nodes die together under load, as in a power failure. After the restart no confirmed change
// is lost, because no node serves before it has heard from the one with the newest state.
func TestRestartOfEveryNodeWithJournals(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, fastFailback)
	l := startLoad(t, s, time.Minute)
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		for _, i := range order {
			s.nodes[i].proc.Cmd.Process.Kill()
		}
		for _, i := range order {
			s.nodes[i].proc.Wait()
		}
		for _, i := range order {
			s.nodes[i].start()
		}
		s.awaitStable(s.nodes[0])
		l.awaitGrants(t, 100)
	}
	l.finishAndCheck()
}

// stopWithNewerJournalOnLast shuts the nodes down from the first to the last. Only the last one's
// journal has the grant of "job", whose fencing token it returns.
func (s *testCluster) stopWithNewerJournalOnLast() uint64 {
	for i, n := range s.nodes[:2] {
		n.stop()
		s.awaitStable(s.nodes[i+1])
	}
	last := s.nodes[2]
	token := last.expectStatus(last.mustDial(), harness.Try("job", longLease), wire.StatusGranted).Token
	last.stop()
	return token
}

// expectJobHeld checks that the grant of stopWithNewerJournalOnLast is in force.
func (n *node) expectJobHeld(token uint64) {
	n.t.Helper()
	c := n.mustDial()
	n.expectStatus(c, harness.Try("job", longLease), wire.StatusNotGranted)
	n.expectStatus(c, harness.Release("job", token), wire.StatusReleased)
}

// The first node of a stopped cluster starts alone, with a journal that is behind. It does not serve
// after the start grace, says why, and serves once the others are back.
func TestFirstNodeWaitsForNewerJournals(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, fastFailback)
	token, first := s.stopWithNewerJournalOnLast(), s.nodes[0]
	first.start()
	const reason = "it waits for nodes that may have a newer journal (n2, n3)"
	first.awaitLog(reason)
	first.expectStatus(first.mustDial(), harness.Try("job", longLease), wire.StatusMoved)
	first.runCLI(false, reason, "status")

	s.nodes[1].start()
	s.nodes[2].start()
	s.awaitStable(first)
	first.expectJobHeld(token)
}

// The node that stopped last has the newest journal, so it serves alone after the start grace.
func TestLastNodeToStopServesAlone(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	token, last := s.stopWithNewerJournalOnLast(), s.nodes[2]
	last.start()
	last.awaitRole("active")
	if log := last.proc.Log.Text(); strings.Contains(log, "waiting for peers") {
		t.Error("it has waited for its peers")
	}
	last.expectJobHeld(token)
}

// A node restarts with an outdated journal. It syncs from the active node, and neither serves from
// the journal nor restores old locks.
func TestOldJournalIsNotServed(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3, fastFailback)
	s.assignDataDirs()
	s.start()
	l := startLoad(t, s, time.Minute)
	journalPath := filepath.Join(s.nodes[0].dataDir(), "journal")
	old, err := os.ReadFile(journalPath)
	if err != nil {
		t.Fatal(err)
	}
	// A journal with events that no standby has would be merged, which may restore a grant that no client got.
	s.awaitReplicated(s.nodes[0])
	s.nodes[0].kill()
	for range 2 { // in the second round the journal is even more outdated
		if err := os.WriteFile(journalPath, old, 0o600); err != nil {
			t.Fatal(err)
		}
		s.awaitStable(s.nodes[1])
		l.awaitGrants(t, 200)
		s.nodes[0].start()
		s.awaitStable(s.nodes[0])
		l.awaitGrants(t, 100)
		s.nodes[0].kill()
	}
	s.awaitStable(s.nodes[1])
	l.finishAndCheck()
}

func (n *node) dataDir() string {
	for _, e := range slices.Backward(n.env) {
		if dir, ok := strings.CutPrefix(e, "HOLDFAST_DATA_DIR="); ok {
			return dir
		}
	}
	n.t.Fatalf("%s has no data directory", n.name)
	return ""
}
