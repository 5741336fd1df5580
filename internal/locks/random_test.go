package locks_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	tier "holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
)

// Flags of TestModel. Typical uses:
//
//	go test ./internal/locks -run TestModel$ -v                          # a million steps, with coverage counts
//	MODEL_STEPS=10000000 go test ./internal/locks -run TestModel$        # more steps; -steps does the same
//	go test ./internal/locks -run TestModel$ -seed 7 -profile shared     # replay a failure
var (
	seedFlag    = flag.Uint64("seed", 0, "first seed of the random test; 0 = TEST_SEED")
	profileFlag = flag.String("profile", "", "the only profile of the random test")
	stepsFlag   = flag.Int("steps", defaultSteps(), "steps of the random test; a fifth of them with -short")
)

func defaultSteps() int {
	if n, err := strconv.Atoi(os.Getenv("MODEL_STEPS")); err == nil {
		return n
	}
	return 1_000_000
}

// stepsPerSeed is the length of one run: long enough to reach deep states, and short enough to try
// many seeds per profile.
const stepsPerSeed = 4_000

// TestModel runs the same random commands on the table and the model, with each profile in turn,
// and compares the results.
func TestModel(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = testseed.Value(t)
	}
	steps := *stepsFlag
	if tier.Sample(t) {
		steps /= 5
	}
	seen, total := &coverage{}, 0
	for ; total < steps; seed++ {
		for i := range profiles {
			p := &profiles[i]
			if *profileFlag != "" && *profileFlag != p.name {
				continue
			}
			done, err := runProfile(p, seed, min(stepsPerSeed, steps/len(profiles)), seen)
			total += done
			if err != nil {
				t.Fatalf("after %d steps: -seed %d -profile %q, its step %d: %v", total, seed, p.name, done, err)
			}
		}
	}
	list, missing := seen.report()
	t.Logf("%d steps, last seed %d:\n%s", total, seed-1, list)
	if missing != "" && *profileFlag == "" && !tier.Sample(t) {
		t.Errorf("never reached in %d steps:\n%s", total, missing)
	}
}

// runProfile runs one profile with one seed, and returns the number of steps taken.
func runProfile(p *profile, seed uint64, steps int, seen *coverage) (done int, err error) {
	d := newGenerator(p, rand.New(rand.NewPCG(seed, 1)).IntN, seen)
	d.compareAllEvery, d.fullDiskEvery = 16, p.fullDiskEvery
	defer func() {
		if broken := recover(); broken != nil {
			err = fmt.Errorf("panic: %v", broken)
		}
		done = d.steps
	}()
	for d.steps < steps {
		if err := d.step(); err != nil {
			return d.steps, err
		}
	}
	return d.steps, d.compareAll()
}
