//go:build faults

package belief

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"holdfast/internal/test/faulty"
)

// TestFaults checks that TestBeliefs detects each seeded fault. -with shortens the search for one that
// needs rare draws.
func TestFaults(t *testing.T) {
	found := regexp.MustCompile(`seed \d+ \(.*`)
	for _, f := range seededFaults {
		t.Run(f.name, func(t *testing.T) {
			binary := faulty.BuildTest(t, filepath.Join("../../..", f.file), f.old, f.changed)
			out, _ := exec.Command(binary, "-test.run", "^TestBeliefs$", "-test.timeout", "1h", "-histories", "20000", "-with", *fixed, "-traces", t.TempDir()).CombinedOutput()
			if !found.Match(out) {
				t.Fatalf("not noticed:\n%s", out)
			}
			t.Logf("noticed by %s", found.Find(out))
		})
	}
}
