//go:build faults

package locks_test

import (
	"context"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/faulty"
)

// caughtWithin is how many random steps may pass before a fault is noticed.
const caughtWithin = 1_000_000

// TestFaults puts one fault after the other into the table's source, with go's
// -overlay, and lets TestModel find it: the model is worth what it notices. No
// fault is in the program itself.
//
//	go test -tags faults -run TestFaults -timeout 20m ./internal/locks
//
// A fault whose place is gone fails: write it anew for the code as it is.
func TestFaults(t *testing.T) {
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			steps, how := f.hunt(t)
			if steps < 0 {
				t.Fatalf("not noticed within %d steps", caughtWithin)
			}
			t.Logf("noticed after %d steps: %s", steps, how)
		})
	}
}

// TestHarmless does the same with changes that must make no difference.
func TestHarmless(t *testing.T) {
	for _, f := range harmless {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			if steps, how := f.hunt(t); steps >= 0 {
				t.Fatalf("after %d steps: %s", steps, how)
			}
		})
	}
}

// fault is a change of the source: in file, old becomes changed.
type fault struct{ name, file, old, changed string }

var noticed = regexp.MustCompile(`after (\d+) steps: (.*)`)

// hunt builds the package's tests with the fault and runs the random test. It
// returns how many steps it took, -1 if nothing was noticed.
func (f *fault) hunt(t *testing.T) (steps int, how string) {
	binary := faulty.BuildTest(t, f.file, f.old, f.changed)
	ctx, stop := context.WithTimeout(context.Background(), 3*time.Minute)
	defer stop()
	out, err := exec.CommandContext(ctx, binary, "-test.run", "^TestModel$", "-seed", "1",
		"-steps", strconv.Itoa(caughtWithin)).CombinedOutput()
	if err == nil {
		return -1, ""
	}
	if ctx.Err() != nil {
		return caughtWithin, "it hangs"
	}
	found := noticed.FindSubmatch(out)
	if found == nil {
		t.Fatalf("the random test failed otherwise: %v\n%s", err, out)
	}
	steps, _ = strconv.Atoi(string(found[1]))
	return steps, string(found[2])
}
