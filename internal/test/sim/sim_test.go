package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	singleSeed         = flag.Uint64("seed", 0, "run only this seed and print its trace")
	firstSeed          = flag.Uint64("from", 1, "the first seed")
	seedCount          = flag.Uint64("seeds", 200, "number of seeds to run in priority mode")
	maxShownFailures   = flag.Int("shown", 3, "number of failing seeds to shrink and print")
	stopAtFirstFailure = flag.Bool("first", false, "stop at the first failing seed, and do not shrink it")
	onlyProfile        = flag.String("profile", "", "run only the seeds with this fault profile")
	omittedFaults      = flag.String("without", "", "comma-separated numbers of the faults to omit with -seed")
)

func TestSimulation(t *testing.T) {
	if *singleSeed != 0 {
		s := newSimulation(*singleSeed)
		for f := range strings.SplitSeq(*omittedFaults, ",") {
			var i int
			if n, _ := fmt.Sscan(f, &i); n == 1 {
				s.skippedFaults[i] = true
			}
		}
		s.enableTrace()
		fault := s.run()
		t.Log(strings.Join(s.trace, "\n"))
		if fault != "" {
			t.Error(fault)
		}
		return
	}
	begin := time.Now()
	bad := findFailingSeeds(*firstSeed, *seedCount)
	t.Logf("ran %d seeds, starting at %d, in %v", *seedCount, *firstSeed, time.Since(begin).Round(time.Second))
	if *stopAtFirstFailure && len(bad) > 0 {
		s := newSimulation(bad[0])
		s.run()
		t.Fatal(s.failureReport())
	}
	for i, seed := range bad {
		if i == *maxShownFailures {
			break
		}
		s := shrinkFailure(seed)
		t.Errorf("%s\n%s", strings.Join(s.trace, "\n"), s.failureReport())
	}
	if len(bad) > 0 {
		t.Errorf("%d of %d seeds failed, including %v", len(bad), *seedCount, bad[:min(len(bad), 20)])
	}
}

func TestSeedIsDeterministic(t *testing.T) {
	traceOf := func(seed uint64) []string {
		s := newSimulation(seed)
		s.enableTrace()
		s.run()
		return s.trace
	}
	for seed := range uint64(len(profiles)) {
		if !slices.Equal(traceOf(seed), traceOf(seed)) {
			t.Errorf("seed %d is not deterministic: two runs gave different traces", seed)
		}
	}
}

// TestRareHistories replays histories that random seeds rarely produce. None of them breaks a
// promise, so the checker must accept them. A change to the random draws gives a seed another history.
func TestRareHistories(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a merge ignores a later lease that is already over":       1716918167,
		"a switchover follows a restart of all nodes without disk": 1716990821,
		"a grant is merged from a partial snapshot":                1717033409,
		"a release is inherited from a partial snapshot":           1717085920,
	} {
		if violation := newSimulation(seed).run(); violation != "" {
			t.Errorf("%s (seed %d): %s", name, seed, violation)
		}
	}
}

// TestMain makes garbage collection less frequent. A run keeps little memory, and twenty thousand
// must finish in three minutes.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	os.Exit(m.Run())
}

// findFailingSeeds runs a range of seeds on two goroutines and returns those that fail.
func findFailingSeeds(from, seeds uint64) (bad []uint64) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var next atomic.Uint64
	var stop atomic.Bool
	for range 2 {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < seeds && !stop.Load(); i = next.Add(1) - 1 {
				s := newSimulation(from + i)
				if *onlyProfile != "" && *onlyProfile != s.profile {
					continue
				}
				if s.run() != "" {
					mu.Lock()
					bad = append(bad, from+i)
					stop.Store(*stopAtFirstFailure)
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return bad
}

// shrinkFailure reruns a failing seed, omitting each fault that is not needed for the failure. It
// returns the reduced run, with its trace.
func shrinkFailure(seed uint64) *simulation {
	skip := map[int]bool{}
	for i := newSimulation(seed).faultCount - 1; i >= 0; i-- {
		s := newSimulation(seed)
		s.skippedFaults = map[int]bool{i: true}
		for j := range skip {
			s.skippedFaults[j] = true
		}
		if s.run() != "" {
			skip[i] = true
		}
	}
	s := newSimulation(seed)
	s.skippedFaults = skip
	s.enableTrace()
	s.run()
	return s
}

// failureReport describes the violation and how to reproduce it.
func (s *simulation) failureReport() string {
	var left []string
	for i := range s.faultCount {
		if s.skippedFaults[i] {
			left = append(left, fmt.Sprint(i))
		}
	}
	return fmt.Sprintf("seed %d (%s): %s\nto reproduce: go test ./internal/test/sim -run '^TestSimulation$' -v -seed %d -without '%s'", s.seed, s.profile, s.checker.violation, s.seed, strings.Join(left, ","))
}
