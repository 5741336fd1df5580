//go:build faults

package conformance

import "testing"

// The Python and JavaScript clients pass the rules too, including the recommended ones. Python's
// threaded API shares all but its call layer with the asyncio API, so it runs only some rules.
func TestOtherLanguages(t *testing.T) {
	const (
		python     = "../../../../clients/python/tests/driver.py"
		javascript = "../../../../clients/js/test/driver.js"
	)
	for name, client := range map[string]struct {
		driver []string
		only   []string
	}{
		"Python, asyncio": {driver: []string{"python3", "-S", python}}, // -S skips site imports, for a faster start
		"Python, threads": {driver: []string{"python3", "-S", python, "--sync"}, only: []string{"6", "11", "16"}},
		"JavaScript":      {driver: []string{"node", javascript}},
	} {
		t.Run(name, func(t *testing.T) {
			rules, err := Select(Rules(), client.only)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range Run(t.Context(), Config{Driver: client.driver, Parallel: 8}, rules, nil) {
				if !r.Holds {
					retestAlone(t, client.driver, &r)
				}
				checkNotSkipped(t, &r)
			}
		})
	}
}

// retestAlone reruns a rule that failed in a concurrent run. Drivers that are slow to start can
// load the machine so much that a time limit is missed.
func retestAlone(t *testing.T, driver []string, failed *Result) {
	t.Helper()
	rules, err := Select(Rules(), []string{failed.title()})
	if err != nil || len(rules) != 1 {
		t.Fatalf("%d rules, error %v", len(rules), err)
	}
	if again := Run(t.Context(), Config{Driver: driver, Parallel: 1}, rules, nil); !again[0].Holds {
		t.Error(failureText(t, &again[0]))
	}
}
