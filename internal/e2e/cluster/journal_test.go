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

// journaled gives every node a data directory and a journal that answers wait for.
func journaled(t *testing.T, s *set) {
	t.Helper()
	dir := t.TempDir()
	for _, n := range s.nodes {
		n.setting("HOLDFAST_DATA_DIR", filepath.Join(dir, n.name))
		n.setting("HOLDFAST_JOURNAL", "always")
	}
}

// The power fails: every node dies at once, under load. When they are back nothing that was answered is lost, and the
// node with the newest state is heard before anybody serves.
func TestRestartOfEveryNodeWithJournals(t *testing.T) {
	s := newSet(t, 3, quick)
	journaled(t, s)
	s.start()
	l := startLoad(t, s, time.Minute)
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		for _, i := range order {
			s.nodes[i].life.cmd.Process.Kill()
		}
		for _, i := range order {
			s.nodes[i].life.exit(t)
		}
		for _, i := range order {
			s.nodes[i].start()
		}
		s.settled(s.nodes[0])
		l.more(t, 100)
	}
	l.finish()
}

// A node comes back with a journal that is older than what the cluster has gone through since. It follows, and neither
// serves from it nor brings anything back.
func TestOldJournalIsNotServed(t *testing.T) {
	s := newSet(t, 3, quick, "HOLDFAST_REPLICATION=ack")
	journaled(t, s)
	s.start()
	l := startLoad(t, s, time.Minute)
	s.nodes[0].kill()
	old := filepath.Join(t.TempDir(), "journal")
	place := filepath.Join(s.nodes[0].dataDir(), "journal")
	if err := os.Link(place, old); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s.settled(s.nodes[1])
		l.more(t, 200)
		s.nodes[0].start()
		s.settled(s.nodes[0])
		l.more(t, 100)
		s.nodes[0].kill()
		if err := os.Rename(old, place); err != nil { // the second time an older one still
			t.Fatal(err)
		}
		if err := os.Link(place, old); err != nil {
			t.Fatal(err)
		}
	}
	s.settled(s.nodes[1])
	l.finish()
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
