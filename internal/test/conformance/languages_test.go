//go:build faults

package main

import (
	"slices"
	"sync"
	"testing"

	"holdfast/internal/test/harness"
)

// The Python, JavaScript and Java clients pass the rules too, including the recommended ones, the
// first two on every runtime, or in the gate on the newest. Python's threaded API shares all but its call layer with the asyncio
// API, so it runs only some rules.
func TestOtherLanguages(t *testing.T) {
	const (
		python     = "../../../clients/python/tests/driver.py"
		javascript = "../../../clients/js/test/driver.js"
		javaTests  = "../../../clients/java/holdfast/src/test/java/holdfast/"
	)
	for _, r := range harness.Runtimes(t, "python") { // -S skips site imports, for a faster start
		t.Run(r.Name+"-asyncio", func(t *testing.T) { checkDriver(t, Rules(), r.Program(t, "python3"), "-S", python) })
		t.Run(r.Name+"-threads", func(t *testing.T) {
			rules, err := Select(Rules(), []string{"6", "11", "16", "17", "18", "23", "by fencing token"})
			if err != nil {
				t.Fatal(err)
			}
			checkDriver(t, rules, r.Program(t, "python3"), "-S", python, "--sync")
		})
	}
	for _, r := range harness.Runtimes(t, "node") {
		t.Run(r.Name, func(t *testing.T) { checkDriver(t, Rules(), r.Program(t, "node"), javascript) })
	}
	t.Run("bun", func(t *testing.T) {
		harness.FullTier(t)
		checkDriver(t, Rules(), harness.PinnedRuntime(t, "bun").Program(t, "bun"), javascript)
	})
	t.Run("deno", func(t *testing.T) {
		harness.FullTier(t)
		checkDriver(t, Rules(), harness.PinnedRuntime(t, "deno").Program(t, "deno"), "run", "--allow-all", "--no-lock", javascript)
	})
	t.Run("java", func(t *testing.T) {
		rules := slices.DeleteFunc(Rules(), func(r Rule) bool { return r.Name == byTokenRules[0].name }) // Java has no such call
		checkDriver(t, rules, harness.JavaCommand(t, "holdfast.Driver", javaTests+"Driver.java", javaTests+"Json.java")...)
	})
}

// machine is shared by the drivers that are tested side by side, except while one is retested.
var machine sync.RWMutex

func checkDriver(t *testing.T, rules []Rule, driver ...string) {
	t.Helper()
	t.Parallel()
	machine.RLock()
	results := Run(t.Context(), Config{Driver: driver, Parallel: 8}, rules, nil)
	machine.RUnlock()
	for _, r := range results {
		if !r.Holds {
			retestAlone(t, driver, &r)
		}
		checkNotSkipped(t, &r)
	}
}

// retestAlone reruns a rule that failed in a concurrent run. Drivers that are slow to start can
// load the machine so much that a time limit is missed.
func retestAlone(t *testing.T, driver []string, failed *Result) {
	t.Helper()
	machine.Lock()
	defer machine.Unlock()
	rules, err := Select(Rules(), []string{failed.title()})
	if err != nil || len(rules) != 1 {
		t.Fatalf("%d rules, error %v", len(rules), err)
	}
	if again := Run(t.Context(), Config{Driver: driver, Parallel: 1}, rules, nil); !again[0].Holds {
		t.Error(failureText(t, &again[0]))
	}
}
