package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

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
