//go:build faults

package sim

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/faulty"
)

// TestFaults is a mutation test. It patches one bug at a time into the source, with go's -overlay,
// and requires TestSimulation to find it within a stated number of seeds. The program itself has no
// switches for these bugs. make soak runs every test in this file.
//
//	go test -tags faults -run TestFaults -timeout 30m ./internal/test/sim
func TestFaults(t *testing.T) {
	runMutations(t, priorityMutations, "^TestSimulation$", "-seeds")
	runMutations(t, slowMutations, "^Test(LaggingSuccessor|SlowDisk)$", "-seeds")
	runMutations(t, unlistedMutations, "^TestUnlistedMajority$", "-seeds")
}

// TestRaftFaults is TestFaults for Raft mode.
func TestRaftFaults(t *testing.T) {
	runMutations(t, raftMutations, "^TestRaft(PeerList.*|Scenarios|Simulation)$", "-raft-seeds")
}

// TestHolderFaults is TestFaults for values, slots, resizing and the cluster version, in both modes.
func TestHolderFaults(t *testing.T) {
	runMutations(t, holderMutations, "^TestSimulation$", "-seeds")
	runMutations(t, mergeMutations, "^TestMerge", "-seeds")
	runMutations(t, holderMutations, "^TestRaft(Simulation|RefusesARolledBackNode)$", "-raft-seeds")
}

// runMutations runs the tests that match a pattern against each mutation. seedsFlag is their flag
// for the number of seeds.
func runMutations(t *testing.T, list []mutation, tests, seedsFlag string) {
	for _, f := range list {
		t.Run(f.name, func(t *testing.T) {
			if seed, how := f.findFailingSeed(t, tests, seedsFlag); seed == 0 {
				t.Fatalf("the seeded fault was not detected within %d seeds", f.maxSeeds)
			} else {
				t.Logf("detected by seed %d: %s", seed, how)
			}
		})
	}
}

var failingSeedPattern = regexp.MustCompile(`(?m)seed (\d+) \(.*`)

// findFailingSeed builds the simulation with the mutation and runs it. It returns the first failing
// seed, -1 after a crash, or 0 if all seeds pass.
func (f *mutation) findFailingSeed(t *testing.T, tests, seedsFlag string) (seed int, how string) {
	binary := faulty.BuildTest(t, filepath.Join("../..", f.file), f.old, f.replacement)
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Minute)
	defer stop()
	out, err := exec.CommandContext(ctx, binary, "-test.run", tests, "-test.failfast", "-first", seedsFlag, strconv.Itoa(f.maxSeeds)).CombinedOutput()
	switch at := failingSeedPattern.FindSubmatch(out); {
	case err == nil:
		return 0, ""
	case ctx.Err() != nil:
		t.Fatal("the simulation with the seeded fault did not finish within five minutes")
	case at != nil:
		seed, _ = strconv.Atoi(string(at[1]))
		return seed, string(at[0])
	}
	text, _, _ := strings.Cut(string(out), "\n")
	return -1, text // the first line of a panic gives the cause
}
