//go:build faults

package locks_test

import (
	"context"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/test/faulty"
)

// maxStepsToDetect is the number of random steps within which TestModel must detect a seeded fault.
const maxStepsToDetect = 1_000_000

// TestFaults measures the strength of TestModel by mutation testing. It builds the package with
// each seeded fault, using go's -overlay so that no source file changes, and requires TestModel to
// fail.
//
//	go test -tags faults -run TestFaults -timeout 20m ./internal/locks
func TestFaults(t *testing.T) {
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			steps, failure := f.runModelTest(t)
			if steps < 0 {
				t.Fatalf("not noticed within %d steps", maxStepsToDetect)
			}
			t.Logf("noticed after %d steps: %s", steps, failure)
		})
	}
}

// TestHarmless checks that TestModel still passes with source changes that must not affect
// behaviour.
func TestHarmless(t *testing.T) {
	for _, f := range harmlessChanges {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			if steps, failure := f.runModelTest(t); steps >= 0 {
				t.Fatalf("after %d steps: %s", steps, failure)
			}
		})
	}
}

var failurePattern = regexp.MustCompile(`after (\d+) steps: (.*)`)

// runModelTest builds the package's tests with the fault and runs TestModel. It returns the number
// of steps until the failure, or -1 if the test passed.
func (f *fault) runModelTest(t *testing.T) (steps int, failure string) {
	binary := faulty.BuildTest(t, f.file, f.oldText, f.newText)
	ctx, stop := context.WithTimeout(context.Background(), 3*time.Minute)
	defer stop()
	out, err := exec.CommandContext(ctx, binary, "-test.run", "^TestModel$", "-seed", "1",
		"-steps", strconv.Itoa(maxStepsToDetect)).CombinedOutput()
	if err == nil {
		return -1, ""
	}
	if ctx.Err() != nil {
		return maxStepsToDetect, "it hangs"
	}
	found := failurePattern.FindSubmatch(out)
	if found == nil {
		t.Fatalf("the random test failed otherwise: %v\n%s", err, out)
	}
	steps, _ = strconv.Atoi(string(found[1]))
	return steps, string(found[2])
}
