package belief

import (
	"fmt"
	"math"
	"testing"
)

const (
	// shareTolerance is the drop below a promise's usual share, in points, that fails the search.
	shareTolerance = 10

	// From shortSearch histories on, every promise has cases. Its share still has a standard error of up to
	// six points, so it fails only if it is noiseAllowance standard errors below the floor. Chance does
	// that to any of the promises in less than one search of 10,000.
	shortSearch    = 100
	noiseAllowance = 4

	// From longSearch histories on, the standard errors are below one point, and there is no allowance.
	longSearch = 5000
)

// floor returns the lowest acceptable share.
func (p promise) floor() int { return p.share - shareTolerance + 1 }

// deficit measures by how many checked cases a promise misses its floor. One fault excuses many cases
// of a history at once, so the independent samples are histories, not cases.
type deficit struct{ sum, sumOfSquares float64 } // in hundredths of a case

func (d *deficit) addHistory(p promise, checked, excused int) {
	missing := float64(p.floor()*(checked+excused) - 100*checked)
	d.sum += missing
	d.sumOfSquares += missing * missing
}

// standardError estimates that of the sum for a share that is at its floor, where the mean is zero.
func (d *deficit) standardError() float64 { return math.Sqrt(d.sumOfSquares) }

// shortfalls names the promises of which too few cases were checked.
func (t *tally) shortfalls() (list []string) {
	for _, p := range promises {
		allowance := 0.0
		if t.histories < longSearch {
			allowance = noiseAllowance * t.deficits[p].standardError()
		}
		if checked, _, share := t.cases.of(p); checked == 0 || t.deficits[p].sum > allowance {
			list = append(list, fmt.Sprintf("%q: %d %% of the cases were checked, instead of about %d %%", p.name, share, p.share))
		}
	}
	return list
}

func TestShortfalls(t *testing.T) {
	// allOrNothing checks all cases in percent of the histories, and none in the others.
	allOrNothing := func(percent int) func(int) (int, int) {
		return func(history int) (checked, excused int) {
			if history%100 < percent {
				return 50, 0
			}
			return 0, 50
		}
	}
	floor := fifo.floor()
	for name, tc := range map[string]struct {
		histories int
		cases     func(history int) (checked, excused int)
		want      int
	}{
		"no cases":                     {shortSearch, func(int) (int, int) { return 0, 0 }, 1},
		"all excused":                  {shortSearch, allOrNothing(0), 1},
		"always at the floor":          {shortSearch, func(int) (int, int) { return floor, 100 - floor }, 0},
		"always below the floor":       {shortSearch, func(int) (int, int) { return floor - 1, 101 - floor }, 1},
		"correlated, within the noise": {shortSearch, allOrNothing(floor - 18), 0},
		"correlated, beyond the noise": {shortSearch, allOrNothing(floor - 22), 1},
		"correlated, more histories":   {2 * shortSearch, allOrNothing(floor - 18), 1},
		"long, at the floor":           {longSearch, allOrNothing(floor), 0},
		"long, below the floor":        {longSearch, allOrNothing(floor - 1), 1},
	} {
		counts := newTally()
		for history := range tc.histories {
			cases := caseCounts{}
			for _, p := range promises {
				cases.add(p, noExcuse, 1)
			}
			checked, excused := tc.cases(history)
			cases[fifo] = map[excuse]int{noExcuse: checked, splitBrain: excused}
			counts.addHistory(cases)
		}
		if got := counts.shortfalls(); len(got) != tc.want {
			t.Errorf("%s: got %q, want %d shortfalls", name, got, tc.want)
		}
	}
}
