package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// runStages runs the stages one after the other, and returns the verdict and the report.
func runStages(t *testing.T, noSkip bool, stages ...stage) (passed bool, report string) {
	t.Helper()
	harness.Slow(t)
	t.Parallel()
	var out strings.Builder
	r := &runner{out: &out, logDir: t.TempDir(), noSkip: noSkip}
	passed, err := r.run(t.Context(), []phase{{stages}})
	if err != nil {
		t.Fatal(err)
	}
	return passed, out.String()
}

func mixed(flags string, tests ...string) stage {
	return stage{name: "mixed", env: harness.AloneEnv + "=0 " + harness.GateEnv + "=", flags: flags, packages: "./testdata/mixed", tests: tests}
}

func TestVerdicts(t *testing.T) {
	alone := stage{name: "timed", env: harness.AloneEnv + "=1", timed: true}
	inGate := mixed("", "TestOnlyInFullTier")
	inGate.env = harness.GateEnv + "=1"
	good := mixed("", "TestOneSubtestFails")
	good.subtests = "good"
	repeated := stage{name: "s", env: "RUNS='" + t.TempDir() + "'", flags: "-short -count=2", packages: "./testdata/flaky", tests: []string{"TestThenPasses"}}
	for name, c := range map[string]struct {
		stages         []stage
		noSkip, passes bool
		want           string
	}{
		"pass":                  {stages: []stage{mixed("", "TestPasses", "TestTimed")}, passes: true, want: " s of CPU  2 passed\npassed in"},
		"skip":                  {stages: []stage{mixed("", "TestSkips")}, passes: true, want: "skipped (needs a-program-that-nobody-has: see tools/setup.sh): TestSkips"},
		"skip in CI":            {stages: []stage{mixed("", "TestSkips")}, noSkip: true, want: "NO_SKIP=1"},
		"short in CI":           {stages: []stage{mixed("-short", "TestSkips")}, noSkip: true, passes: true, want: "1 left to a later tier"},
		"full tier in the gate": {stages: []stage{inGate}, noSkip: true, passes: true, want: "1 left to a later tier"},
		"full tier":             {stages: []stage{mixed("", "TestOnlyInFullTier")}, want: "the full tier ran it"},
		"test of other stage":   {stages: []stage{{name: "s", packages: "./testdata/crash", skip: []string{"TestCrashes"}}}, passes: true, want: "ok    s"},
		"shell with settings":   {stages: []stage{{name: "s", env: "A=1", shell: "sh -c 'exit $A'"}}, want: "\n    A=1 sh -c"},
		"limit on time":         {stages: []stage{mixed("", "TestPasses", "TestTimed"), alone}, want: "the step took 2s; the limit is 1s"},
		"no timed test":         {stages: []stage{mixed("", "TestPasses"), alone}, want: "no earlier stage"},
		"renamed test":          {stages: []stage{mixed("", "TestPasses", "TestGone")}, want: "TestGone, which does not exist"},
		"chosen subtests":       {stages: []stage{good}, passes: true, want: "2 passed"},
		"failure, then a pass":  {stages: []stage{repeated}, want: "the first run fails"},
		"build error":           {stages: []stage{{name: "s", packages: "./testdata/broken"}}, want: "undefined: undeclared"},
		"failure in TestMain":   {stages: []stage{{name: "s", packages: "./testdata/leak"}}, want: "found a goroutine"},
		"crash":                 {stages: []stage{{name: "s", packages: "./testdata/crash"}}, want: ".log)\nTestCrashes did not finish\npanic: in another goroutine"},
		"stage after failures":  {stages: []stage{{name: "first", shell: "false"}, {name: "second", shell: "true"}}, want: "start second\nok    second"},
	} {
		t.Run(name, func(t *testing.T) {
			passed, report := runStages(t, c.noSkip, c.stages...)
			if passed != c.passes || !strings.Contains(report, c.want) {
				t.Errorf("passed: %v, want %v and %q in:\n%s", passed, c.passes, c.want, report)
			}
		})
	}
}

func TestClustersAreLeftOutOnlyOutsideLinux(t *testing.T) {
	clusters := func(system string) stage {
		all := stagesOf(shortTier(nil, system))
		return all[slices.IndexFunc(all, func(s stage) bool { return s.packages == cluster })]
	}
	if why := clusters("linux").leftOut; why != "" {
		t.Errorf("left out on Linux: %s", why)
	}
	if passed, report := runStages(t, false, clusters("darwin")); !passed || !strings.Contains(report, "skip  cluster-sample needs Linux") {
		t.Errorf("passed: %v, with the report:\n%s", passed, report)
	}
}

// The report of a failed run is short, and ends with commands that repeat the failures.
func TestReportRepeatsFailures(t *testing.T) {
	passed, report := runStages(t, false, mixed("", "TestPasses", "TestManySubtestsFail", "TestOneSubtestFails"))
	lines := strings.Split(strings.TrimSpace(report), "\n")
	if passed || len(lines) > 50 || !strings.Contains(report, "the cause") || strings.Contains(report, "output of a passing test") {
		t.Fatalf("passed: %v, with the report:\n%s", passed, report)
	}
	end := lines[len(lines)-4:]
	if !strings.Contains(end[0], "TestOneSubtestFails/it's_(bad): ") || !strings.Contains(end[2], "TestManySubtestsFail: ") {
		t.Fatalf("the report ends with %q", end)
	}
	out, _ := exec.Command("sh", "-c", end[1]+" -v").CombinedOutput()
	if !strings.Contains(string(out), "the cause") || strings.Count(string(out), "=== RUN") != 2 {
		t.Errorf("%s printed:\n%s", end[1], out)
	}
}
