//go:build faults

package supervise

import (
	"os/exec"
	"regexp"
	"testing"

	"holdfast/internal/test/faulty"
)

// TestFaults builds the package with each seeded fault, and requires the enumeration to find it.
func TestFaults(t *testing.T) {
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			out, err := exec.Command(faulty.BuildTest(t, f.file, f.old, f.changed), "-test.run", "^TestEveryOrderOfEvents$").CombinedOutput()
			if err == nil || !regexp.MustCompile(f.violation).Match(out) {
				t.Errorf("want %q, got %v:\n%s", f.violation, err, out)
			}
		})
	}
}
