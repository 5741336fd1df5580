// Package testseed provides seeded randomness for tests. The seed is 1 unless the environment variable
// TEST_SEED gives another. It fixes a test's random numbers, but not timing or the order of goroutines.
package testseed

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// Value returns the seed, and logs it if the test fails.
func Value(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("TEST_SEED: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("TEST_SEED=%d", seed)
		}
	})
	return seed
}

// Rand returns a new generator for the seed. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(&lockedSource{pcg: rand.NewPCG(Value(t), 0)})
}

type lockedSource struct {
	mu  sync.Mutex
	pcg *rand.PCG
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pcg.Uint64()
}
