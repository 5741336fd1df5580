package harness

import (
	"testing"
	"time"
)

// pollInterval leaves the CPU to the programs under test.
const pollInterval = 10 * time.Millisecond

// Poll calls done until it returns true, and fails the test after Timeout.
func Poll(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !Eventually(done) {
		t.Fatalf("timed out waiting for %s", what)
	}
}

// Eventually is like Poll, for callers that report the failure themselves.
func Eventually(done func() bool) bool {
	for end := time.Now().Add(Timeout); !done(); time.Sleep(pollInterval) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
