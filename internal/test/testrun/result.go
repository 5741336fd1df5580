package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/test/harness"
)

// testID names a test or subtest, or with an empty name a package.
type testID struct{ pkg, name string }

// top returns the top-level test that id belongs to.
func (id testID) top() testID {
	id.name, _, _ = strings.Cut(id.name, "/")
	return id
}

func (id testID) String() string { return strings.TrimSpace(id.pkg + " " + id.name) }

// test is what go test has reported of a test, subtest or package.
type test struct {
	testID
	outcome     string // "pass", "fail" or "skip"; "" if it never finished
	slow, timed bool   // see the harness's attributes
	output      strings.Builder
}

func (t *test) failed() bool { return t.outcome == "fail" || t.outcome == "" }

// skipped reports whether the test was skipped for another reason than its tier.
func (t *test) skipped() bool { return t.outcome == "skip" && t.name != "" && !t.slow }

// result is the outcome of a stage.
type result struct {
	stage    stage
	logFile  string
	elapsed  time.Duration
	cpu      time.Duration
	tests    []*test // in order of their first event
	other    string  // output that belongs to no test or package, such as compiler errors
	failures []failure
}

// failure is one entry of the final report.
type failure struct {
	what, output, repeat string

	id    testID // zero unless a Go test or package failed
	alone string // the outcome of its rerun
}

// parse reads the output of go test -json. Lines that are not events go to r.other.
func (r *result) parse(output string) {
	var other strings.Builder
	byID := map[testID]*test{}
	for line := range strings.Lines(output) {
		var e struct{ Action, Package, Test, Output, Key string }
		if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
			other.WriteString(line)
			continue
		}
		if e.Package == "" {
			other.WriteString(e.Output)
			continue
		}
		id := testID{e.Package, e.Test}
		t := byID[id]
		if t == nil {
			t = &test{testID: id}
			byID[id], r.tests = t, append(r.tests, t)
		}
		switch e.Action {
		case "pass", "fail", "skip":
			if t.outcome != "fail" { // -count repeats a test
				t.outcome = e.Action
			}
		case "attr":
			t.slow = t.slow || e.Key == harness.SlowAttr
			t.timed = t.timed || e.Key == harness.TimedAttr
		case "output":
			if !strings.HasPrefix(e.Output, "=== ") {
				t.output.WriteString(e.Output)
			}
		}
	}
	r.other = other.String()
}

// findFailures lists what failed. exit is the error of the stage's command.
func (r *result) findFailures(exit error) {
	for _, t := range r.tests {
		switch {
		case !t.failed():
		case t.name == "":
			r.addPackageFailure(t)
		case t.top() == t.testID:
			r.addTestFailure(t)
		}
	}
	whole := r.stage.repeat(testID{pkg: r.stage.packages})
	if exit != nil && len(r.failures) == 0 {
		r.failures = append(r.failures, failure{what: r.stage.name, output: r.other + exit.Error(), repeat: whole})
	}
	for _, name := range r.stage.tests {
		if exit == nil && !slices.ContainsFunc(r.tests, func(t *test) bool { return t.name == name }) {
			r.failures = append(r.failures, failure{what: r.stage.name, output: "the stage lists " + name + ", which does not exist", repeat: whole})
		}
	}
}

// addPackageFailure reports a package that failed although none of its tests did, or whose tests
// were cut short: a build error, a leaked goroutine, a timeout or a crash.
func (r *result) addPackageFailure(p *test) {
	var output strings.Builder
	explained, cutShort := false, false
	for _, t := range r.tests {
		switch {
		case t.pkg != p.pkg || t == p:
		case t.outcome == "fail":
			explained = true
		case t.outcome == "" && t.output.Len() == 0: // such as one that waited for its turn
			cutShort = true
		case t.outcome == "":
			cutShort = true
			output.WriteString(t.name + " did not finish\n" + t.output.String())
		}
	}
	if cutShort || !explained {
		r.addFailure(p.testID, r.other+output.String()+p.output.String())
	}
}

// addTestFailure reports a top-level test once, however many of its subtests failed. It names the
// subtest if only one did.
func (r *result) addTestFailure(top *test) {
	if top.outcome == "" {
		return // part of its package's failure
	}
	var output strings.Builder
	var leaves []testID
	for _, t := range r.tests {
		if t.top() != top.testID || !t.failed() {
			continue
		}
		output.WriteString(t.output.String())
		leaves = slices.DeleteFunc(leaves, func(id testID) bool { return strings.HasPrefix(t.name, id.name+"/") })
		leaves = append(leaves, t.testID)
	}
	id := top.testID
	if len(leaves) == 1 {
		id = leaves[0]
	}
	r.addFailure(id, output.String())
}

func (r *result) addFailure(id testID, output string) {
	r.failures = append(r.failures, failure{what: id.String(), output: output, repeat: r.stage.repeat(id), id: id})
}

func (r *result) count(match func(*test) bool) (n int) {
	for _, t := range r.tests {
		if t.name != "" && match(t) {
			n++
		}
	}
	return n
}

// log returns the whole output, grouped by package and test.
func (r *result) log() string {
	tests := slices.Clone(r.tests)
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.pkg, b.pkg) })
	var b strings.Builder
	b.WriteString(r.other)
	for _, t := range tests {
		fmt.Fprintf(&b, "=== %s\n%s", t.testID, &t.output)
	}
	fmt.Fprintf(&b, "took %.0f s, and %.0f s of CPU time\n", r.elapsed.Seconds(), r.cpu.Seconds())
	return b.String()
}
