package main

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

func TestFailedTestsRunAgainAlone(t *testing.T) {
	harness.Slow(t)
	for name, c := range map[string]struct {
		limit time.Duration
		want  map[string]string
	}{
		"flaky":   {time.Hour, map[string]string{"TestThenPasses": "passed alone"}},
		"several": {time.Hour, map[string]string{"TestAlwaysFails": "failed alone too", "TestThenPasses": "passed alone", "TestThenSkips": "did not run alone"}},
		"timeout": {3 * time.Second, map[string]string{"TestThenHangs": "did not finish", "TestThenPasses": "no time left"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			r := &runner{out: &out, logDir: t.TempDir(), rerunTime: c.limit}
			flaky := stage{name: "flaky", flags: "-short", env: "RUNS='" + t.TempDir() + "'", packages: "./testdata/flaky", tests: slices.Collect(maps.Keys(c.want))}
			passed, err := r.run(t.Context(), []phase{{{flaky, {name: "last", shell: "true"}}}})
			_, report, _ := strings.Cut(out.String(), "ok    last")
			if passed || err != nil || !strings.Contains(report, "start rerun") {
				t.Fatalf("passed: %v, %v:\n%s", passed, err, &out)
			}
			for test, outcome := range c.want {
				if !strings.Contains(report, test+": "+outcome) {
					t.Errorf("want %q for %s in:\n%s", outcome, test, report)
				}
			}
		})
	}
}

func TestOnlyGoTestsRunAgain(t *testing.T) {
	failures := []failure{{what: "lint"}, {id: testID{pkg: "holdfast/wire"}}}
	r := &runner{results: []*result{{failures: failures}}}
	r.rerunFailures(t.Context())
	if failures[0].alone != "" || !strings.Contains(failures[1].alone, "no time left") {
		t.Errorf("want an outcome only for the second of %+v", failures)
	}
}

func TestFailedPackagesRunAgainLast(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	var out strings.Builder
	r := &runner{out: &out, logDir: t.TempDir(), rerunTime: time.Hour}
	r.run(t.Context(), []phase{{{{name: "leak", packages: "./testdata/leak"}, {name: "flaky", packages: "./testdata/flaky", tests: []string{"TestAlwaysFails"}}}}})
	if report := out.String(); !strings.Contains(report, "TestAlwaysFails\nstart rerun") || !strings.Contains(report, "leak: failed alone too") {
		t.Error(report)
	}
}

func TestStagesThatNeedACleanupDoNotRunAgain(t *testing.T) {
	for _, s := range stagesOf(slices.Concat(fullTier(nil), longRuns())) {
		failures := []failure{{id: testID{s.packages, "TestA"}}}
		r := &runner{results: []*result{{stage: s, failures: failures}}}
		r.rerunFailures(t.Context())
		if (failures[0].alone == "") != slices.Contains([]string{"release", "kubernetes", "machines"}, s.name) {
			t.Errorf("%s: the rerun's outcome is %q", s.name, failures[0].alone)
		}
	}
}
