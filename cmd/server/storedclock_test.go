package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
	"holdfast/internal/test/harness"
)

// After a reboot the downtime may be unknown, so the journal must have the time of the stop.
func TestJournalEndsWithTheTimeOfTheStop(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := startProcess(t, "HOLDFAST_DATA_DIR="+dir)
	harness.Dial(t, d.nativeAddr, "").MustAcquire("job", time.Hour)
	granted := lastEntryTime(t, dir)
	const quiet = 100 * time.Millisecond
	time.Sleep(quiet)
	d.process.Signal(syscall.SIGTERM)
	d.waitForExit(t)
	if counted := lastEntryTime(t, dir).Sub(granted); counted < quiet {
		t.Errorf("the journal ends %v after the grant, want at least %v", counted, quiet)
	}
}

func lastEntryTime(t *testing.T, dir string) (last replica.Time) {
	t.Helper()
	view := journal.NewView(dir)
	defer view.Close()
	l, err := journal.Open(journal.Config{Disk: view, Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = l.Replay(func(now replica.Time, _ replica.Position, _ []byte) error {
			last = now
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return last
}

// A quiet Raft node stores its clock while it runs, and when it stops.
func TestRaftNodeStoresItsClock(t *testing.T) {
	t.Parallel()
	cluster := harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE=raft")
	for _, n := range cluster.Nodes {
		n.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
	}
	dir := strings.TrimPrefix(cluster.Nodes[2].Env[0], "HOLDFAST_DATA_DIR=")
	servers := cluster.Start(t)
	harness.AwaitReady(t, servers)
	stored := func() []byte {
		text, _ := os.ReadFile(filepath.Join(dir, "raft-clock"))
		return text
	}
	harness.Poll(t, "a stored clock", func() bool { return len(stored()) > 0 })
	running := stored()
	servers[2].Stop()
	if bytes.Equal(stored(), running) {
		t.Error("the time of the stop was not stored")
	}
}
