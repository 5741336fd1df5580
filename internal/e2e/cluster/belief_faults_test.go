//go:build linux && faults

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"holdfast/internal/faulty"
)

// TestRelayFaults checks that TestOneHolderThroughRelays detects seeded faults that only show in
// real processes.
func TestRelayFaults(t *testing.T) {
	found := regexp.MustCompile(`two holders: .*`)
	for _, f := range []struct{ name, file, old, changed, length string }{
		{"run ends its job after the lease", "cmd/holdfast/cmd_run_schedule.go", "d.Kill = until.Add(-s.killAtRemaining)", "d.Kill = until.Add(s.lease)", "3m"},
		{"nodes without their logs form a new cluster", "internal/quorum/bootstrap.go", "return e.cfg.WasMember &&", "return false &&", "1s"},
	} {
		t.Run(f.name, func(t *testing.T) {
			test := exec.Command("go", "test", "-run", "^TestOneHolderThroughRelays$", "-count=10", "-failfast", "-timeout=1h", ".", "-relay-for", f.length)
			test.Env = append(os.Environ(), "GOFLAGS=-overlay="+faulty.Overlay(t, filepath.Join("../../..", f.file), f.old, f.changed))
			out, _ := test.CombinedOutput()
			if !found.Match(out) {
				t.Fatalf("not noticed:\n%s", out)
			}
			t.Logf("%s", found.Find(out))
		})
	}
}

// TestLinearFaults checks that TestRaftIsLinearizable detects seeded faults in values, slots,
// resizing and reads.
func TestLinearFaults(t *testing.T) {
	found := regexp.MustCompile(`the history of s\d+ is not linearizable`)
	for _, f := range []struct{ name, file, old, changed string }{
		{"the log drops values", "internal/node/codec/encode.go", `if o.Value != "" {`, "if false {"},
		{"a resize ignores the holders' limits", "internal/locks/acquire.go", "k.numHolders < min(k.slots, limit)", "k.numHolders < limit"},
		{"a slot is counted, not the lowest free one", "internal/locks/acquire.go", "e.Token, e.Lease, e.Slot\n", "e.Token, e.Lease, min(e.Slot, 1) * Slot(t.entries.at(at.entryID).numHolders)\n"},
		{"a read of the holders waits for no commit", "internal/node/holders.go", "		n.afterCommitLocked(done)\n", "		done(true)\n"},
	} {
		t.Run(f.name, func(t *testing.T) {
			test := exec.Command("go", "test", "-run", "^TestRaftIsLinearizable$", "-count=10", "-failfast", "-timeout=1h", ".")
			test.Env = append(os.Environ(), "GOFLAGS=-overlay="+faulty.Overlay(t, filepath.Join("../../..", f.file), f.old, f.changed))
			if out, _ := test.CombinedOutput(); !found.Match(out) {
				t.Fatalf("not noticed:\n%s", out)
			}
		})
	}
}
