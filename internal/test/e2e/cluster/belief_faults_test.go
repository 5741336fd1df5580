//go:build linux && faults

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"holdfast/internal/test/faulty"
	"holdfast/internal/test/harness"
)

// TestRelayFaults checks that TestOneHolderThroughRelays detects each of relayFaults.
func TestRelayFaults(t *testing.T) {
	found := regexp.MustCompile(`two holders: .*`)
	for _, f := range relayFaults {
		t.Run(f.name, func(t *testing.T) {
			test := exec.Command("go", "test", "-run", "^TestOneHolderThroughRelays$", "-count=10", "-failfast", "-timeout=1h", ".", "-relay-for", f.length)
			overlay := faulty.Overlay(t, filepath.Join("../../../..", f.file), f.old, f.changed)
			test.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay, harness.JavaOverlayEnv+"="+overlay)
			out, _ := test.CombinedOutput()
			if !found.Match(out) {
				t.Fatalf("not noticed:\n%s", out)
			}
			t.Logf("%s", found.Find(out))
		})
	}
}

// TestLinearFaults checks that TestRaftIsLinearizable detects each of linearFaults.
func TestLinearFaults(t *testing.T) {
	for _, f := range linearFaults {
		t.Run(f.name, func(t *testing.T) {
			found := regexp.MustCompile("the history of " + f.keys + " is not linearizable")
			overlay := faulty.Overlay(t, filepath.Join("../../../..", f.file), f.old, f.changed)
			var out []byte
			for range 10 { // not -failfast, because a run may show the fault only on the other kind of key
				test := exec.Command("go", "test", "-run", "^TestRaftIsLinearizable$", "-count=1", ".")
				test.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
				if out, _ = test.CombinedOutput(); found.Match(out) {
					return
				}
			}
			t.Fatalf("not noticed:\n%s", out)
		})
	}
}
