//go:build linux && faults && stored

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/wire"
)

// TestWriteOversizedEntry has 0.2.0 write the archive for TestOversizedEntryFaults.
func TestWriteOversizedEntry(t *testing.T) {
	requireUnknownDowntime(t)
	w := &setWriter{t: t, release: releases[2], index: 255, set: storedSet(t.TempDir())}
	in := w.newInstallation("stuck", 3, raftMode, "HOLDFAST_SUSPICION=20s", "HOLDFAST_START_GRACE=21s")
	nodes := in.nodes(t, w.set.path("stuck"))
	w.start(nodes)
	sendCrowd(t, nodes[0], 0, crowdHolders, wire.FlagShared)
	sendCrowd(t, nodes[0], crowdHolders, crowdHolders+crowdWaiters, 0)
	nodes[2].stop(syscall.SIGKILL)
	if err := os.RemoveAll(nodes[2].dataDir); err != nil {
		t.Fatal(err)
	}
	nodes[2].start(w.release) // a new member needs a checkpoint
	pollLong(t, "the link to refuse the entry", func() bool {
		return strings.Contains(nodes[0].process.Log.Text(), "at most 134217728")
	})
	pollLong(t, "the Raft leader to store the entry", func() bool { // a file ends when it is full and synced
		files, _ := filepath.Glob(nodes[0].dataDir + "/raft/*.wal")
		return slices.ContainsFunc(files[:len(files)-1], func(name string) bool {
			info, err := os.Stat(name)
			return err == nil && info.Size() > 128<<20
		})
	})
	w.describe("stuck", in, nodes, syscall.SIGKILL)
	pack(t, w.set, "oversized")
}
