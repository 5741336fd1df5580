//go:build linux

package cluster

import (
	"path/filepath"
	"testing"

	"holdfast/internal/test/faulty"
	"holdfast/internal/test/harness"
)

// relayFaults are seeded faults that only show in real processes.
var relayFaults = []struct{ name, file, old, changed, length string }{
	{"run ends its job after the lease", "cmd/holdfast/internal/supervise/schedule.go", "d.Kill = until.Add(-s.KillAtRemaining)", "d.Kill = until.Add(s.Lease)", "3m"},
	{"nodes without their logs form a new cluster", "internal/quorum/bootstrap.go", "return e.cfg.WasMember &&", "return false &&", "1s"},
	{"the Java client counts a lease from the reply", "clients/java/holdfast/src/main/java/holdfast/Acquire.java", "long start = connection.answered;", "long start = core.loop.now();", "3m"},
}

// Exclusive locks and semaphores have separate recorders and models, so each fault names the keys
// whose history must show it.
const (
	exclusiveKeyPattern = `k\d+-\d+`
	semaphoreKeyPattern = `s\d+`
)

// linearFaults are seeded faults that make a history non-linearizable.
var linearFaults = []struct{ name, file, old, changed, keys string }{
	{"the log drops values", "internal/node/codec/encode.go", `if o.Value != "" {`, "if false {", semaphoreKeyPattern},
	{"a resize ignores the holders' limits", "internal/locks/acquire.go", "min(k.slots, p.limit)", "p.limit", semaphoreKeyPattern},
	{"a slot is counted, not the lowest free one", "internal/locks/acquire.go", "r.Slot = e.Slot", "r.Slot = min(e.Slot, 1) * Slot(t.entries.at(at.entryID).numHolders)", semaphoreKeyPattern},
	{"a read of the holders waits for no commit", "internal/node/holders.go", "		n.afterCommitLocked(done)\n", "		done(true)\n", semaphoreKeyPattern},
	{"a grant waits for no commit", "internal/node/deliver.go", "if awaited > 0 && ", "if awaited > 0 && fx.Replies[0].Code != locks.Granted && ", exclusiveKeyPattern},
}

// Running the faults takes minutes, so this test reports sooner that one no longer applies to the code.
func TestEveryFaultApplies(t *testing.T) {
	harness.Slow(t)
	for _, f := range relayFaults {
		faulty.Overlay(t, filepath.Join("../../../..", f.file), f.old, f.changed)
	}
	for _, f := range linearFaults {
		faulty.Overlay(t, filepath.Join("../../../..", f.file), f.old, f.changed)
	}
}
