package main

import (
	"strings"
	"testing"
)

// The report may be all that is left of a CI run, and one Go test runs a client's whole suite.
func TestExcerptNamesTheFailedTestOfAnotherRunner(t *testing.T) {
	noise := strings.Repeat("        noise\n", 100)
	for _, failure := range []string{
		"[ERROR]   WaitingTest.waits » Timeout waits() timed out after 40 seconds",
		"FAIL: test_waits (tests.test_locks.LocksTest.test_waits)",
		"ERROR: test_waits (tests.test_locks.LocksTest.test_waits)",
		"FAILED test_locks.py::test_waits - assert False",
		"not ok 3 - waits",
		"✖ waits (1.2ms)",
	} {
		for _, count := range []int{1, 100} {
			got := excerpt("first\n" + noise + strings.Repeat("        "+failure+"\n", count) + noise + "last\n")
			if !strings.Contains(got, failure) || !strings.HasPrefix(got, "first\n") || !strings.HasSuffix(got, "last\n") {
				t.Errorf("want the first line, %q and the last line in:\n%s", failure, got)
			}
			if lines := strings.Count(got, "\n"); lines > 30 {
				t.Errorf("%d failures take %d lines", count, lines)
			}
		}
	}
}
