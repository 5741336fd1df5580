package main

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/conformance"
	"holdfast/internal/test/harness"
)

// goDriver is the conformance driver of package client.
var goDriver = withRace(harness.Program{Name: "godriver", Package: "holdfast/cmd/holdfast/internal/conformance/testdata/godriver"})

func TestConformance(t *testing.T) {
	t.Parallel()
	driver := goDriver.Path()
	o := runCLI(t.Context(), nil, "conformance", "--only", "N at the first", "--only", "mid-acquire drop", "--", driver)
	if o.code != 0 || !strings.Contains(o.stdout, "holds") || !strings.HasSuffix(o.stdout, "\nall 2 rules hold\n") {
		t.Errorf("%+v", o)
	}
	o = runCLI(t.Context(), nil, "conformance", "-v", "-o", "json", "--only", "N at the first", "--", driver)
	var results []conformance.Result
	if err := json.Unmarshal([]byte(o.stdout), &results); err != nil || len(results) != 1 || !results[0].Holds || results[0].Behaviour != 6 {
		t.Errorf("%v: %+v", err, o)
	}
	if o.code != 0 || !strings.Contains(o.stderr, "holds: 6 N at the first try") {
		t.Errorf("%+v", o)
	}
}

// The rules fail if the program is not a driver, or cannot be started.
func TestConformanceWithBrokenDriver(t *testing.T) {
	cat, err := exec.LookPath("cat")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ driver, seen string }{
		{cat, "new is answered ok"}, // cat echoes the command, which is not a valid response
		{filepath.Join(t.TempDir(), "absent"), "the driver starts"},
	} {
		o := runCLI(t.Context(), nil, "conformance", "--only", "0", "--", c.driver)
		if o.code != exitProblemFound || !strings.Contains(o.stdout, "FAILS") || !strings.Contains(o.stdout, c.seen) {
			t.Errorf("%s: %+v", c.driver, o)
		}
	}
}

// A recommended rule that is not met shows in every output, and does not change the exit code.
func TestConformanceWithRecommendedRule(t *testing.T) {
	const recommended = "the hello asks for the list of nodes"
	run := func(args ...string) cliResult {
		return runCLI(t.Context(), nil, append(append([]string{"conformance", "--only", recommended}, args...), "--", "cat")...)
	}
	o := run("-v")
	if o.code != 0 || !strings.Contains(o.stdout, "\nwarn ") || !strings.Contains(o.stderr, "warn: 14 "+recommended) {
		t.Errorf("%+v", o)
	}
	o = run("-o", "json")
	var results []conformance.Result
	if err := json.Unmarshal([]byte(o.stdout), &results); err != nil || o.code != 0 || len(results) != 1 || results[0].Holds || !results[0].Recommended {
		t.Errorf("%v: %+v", err, o)
	}
	if o = run("--only", "0"); o.code != exitProblemFound {
		t.Errorf("with a required rule: %+v", o)
	}
	if o = run("--list"); o.stdout != "14 "+recommended+" (recommended)\n" {
		t.Errorf("%+v", o)
	}
	if o = run("--list", "-o", "json"); !strings.Contains(o.stdout, `"recommended": true`) {
		t.Errorf("%+v", o)
	}
}

func TestConformanceList(t *testing.T) {
	o := runCLI(t.Context(), nil, "conformance", "--list", "--only", "8")
	if o.code != 0 || !strings.HasPrefix(o.stdout, "8 silence: every connection is pinged at the interval\n") {
		t.Errorf("%+v", o)
	}
	o = runCLI(t.Context(), nil, "conformance", "--list", "-o", "json")
	var rows []conformance.Result
	if err := json.Unmarshal([]byte(o.stdout), &rows); err != nil || len(rows) != len(conformance.Rules()) {
		t.Errorf("%v: %d rows, code %d", err, len(rows), o.code)
	}
}

func TestConformanceListHasLimits(t *testing.T) {
	for format, want := range map[string]string{"": " [2 to 80 requests in a second]\n", "-ojson": `"limits": "2 to 80 requests in a second"`} {
		if o := runCLI(t.Context(), nil, strings.Fields("conformance --list "+format)...); !strings.Contains(o.stdout, want) {
			t.Errorf("no %q in %+v", want, o)
		}
	}
}

// A script can pass each line of the list to --only.
func TestConformanceListedLinesSelectTheirRules(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(runCLI(t.Context(), nil, "conformance", "--list").stdout), "\n")
	selected, err := conformance.Select(conformance.Rules(), lines)
	if all := len(conformance.Rules()); err != nil || len(lines) != all || len(selected) != all {
		t.Errorf("%d lines select %d of %d rules: %v", len(lines), len(selected), all, err)
	}
}

func TestConformanceDocsMentionEveryFlag(t *testing.T) {
	page := mustReadFile(t, "../../docs/internals/writing-a-client.md")
	for _, flag := range []string{"--list", "--only", "--parallel", "--output"} {
		if !strings.Contains(page, flag) {
			t.Errorf("docs/internals/writing-a-client.md does not mention %s", flag)
		}
	}
}

func TestConformanceUsage(t *testing.T) {
	for _, c := range []struct {
		args   []string
		stderr string
	}{
		{nil, "DRIVER is missing"},
		{[]string{"--only", "nonsense", "--", "x"}, `--only: no rule is named by "nonsense"`},
		{[]string{"--parallel", "0", "--", "x"}, "--parallel: 0; must be 1 to 64"},
	} {
		o := runCLI(t.Context(), nil, append([]string{"conformance"}, c.args...)...)
		if o.code != exitFailure || !strings.Contains(o.stderr, c.stderr) || !strings.Contains(o.stderr, "See 'holdfast conformance --help'") {
			t.Errorf("%v: %+v", c.args, o)
		}
	}
}
