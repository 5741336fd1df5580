//go:build faults

package conformance

import "testing"

// Clients in other languages keep the rules as well. The two faces of the Python client share all but their calls, so
// that the second one need not show everything again.
func TestOtherLanguages(t *testing.T) {
	const (
		python     = "../../../../clients/python/tests/driver.py"
		javascript = "../../../../clients/js/test/driver.js"
	)
	for name, client := range map[string]struct {
		driver []string
		only   []string
	}{
		"Python, asyncio": {driver: []string{"python3", "-S", python}}, // -S: it starts sooner
		"Python, threads": {driver: []string{"python3", "-S", python, "--sync"}, only: []string{"6", "11"}},
		"JavaScript":      {driver: []string{"node", javascript}},
	} {
		t.Run(name, func(t *testing.T) {
			rules, err := Select(Rules(), client.only)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range Run(t.Context(), Config{Driver: client.driver, Parallel: 8}, rules, nil) {
				if !r.Holds {
					keepsAlone(t, client.driver, &r)
				}
				applies(t, &r)
			}
		})
	}
}

// keepsAlone tests a rule again that failed beside others: programs that are slow to start can keep a machine so busy
// that a bound in time is missed.
func keepsAlone(t *testing.T, driver []string, failed *Result) {
	t.Helper()
	rules, err := Select(Rules(), []string{failed.title()})
	if err != nil || len(rules) != 1 {
		t.Fatalf("%d rules, error %v", len(rules), err)
	}
	if again := Run(t.Context(), Config{Driver: driver, Parallel: 1}, rules, nil); !again[0].Holds {
		t.Error(explained(t, &again[0]))
	}
}
