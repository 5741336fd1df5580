//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// enableJournals gives every node a data directory and a journal that is fsynced before each
// response.
func enableJournals(t *testing.T, s *testCluster) {
	t.Helper()
	dir := t.TempDir()
	for _, n := range s.nodes {
		n.setEnv("HOLDFAST_DATA_DIR", filepath.Join(dir, n.name))
		n.setEnv("HOLDFAST_JOURNAL", "always")
	}
}

// All nodes die together under load, as in a power failure. After the restart no confirmed change
// is lost, because no node serves before it has heard from the one with the newest state.
func TestRestartOfEveryNodeWithJournals(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3, fastFailback)
	enableJournals(t, s)
	s.start()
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

// A node restarts with an outdated journal. It syncs from the active node, and neither serves from
// the journal nor restores old locks.
func TestOldJournalIsNotServed(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3, fastFailback, "HOLDFAST_REPLICATION=ack")
	enableJournals(t, s)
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
