package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// rerunFailures runs each failed Go test again, alone, to tell a flaky test from a broken one. The
// outcome does not change the verdict.
func (r *runner) rerunFailures(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.rerunTime)
	defer cancel()
	r.rerunEach(ctx, func(id testID) bool { return id.name != "" })
	r.rerunEach(ctx, func(id testID) bool { return id.name == "" && id.pkg != "" }) // a whole package may use up the time
}

func (r *runner) rerunEach(ctx context.Context, matches func(testID) bool) {
	for _, res := range r.results {
		for i := range res.failures {
			f := &res.failures[i]
			if !matches(f.id) || res.stage.noRerun {
				continue
			}
			logFile := filepath.Join(r.logDir, fmt.Sprintf("%s-rerun-%d.log", res.stage.name, i+1))
			f.alone = r.rerun(ctx, res.stage, f.id, logFile)
		}
	}
}

// rerun describes the outcome of one test of a stage.
func (r *runner) rerun(ctx context.Context, s stage, id testID, logFile string) string {
	if ctx.Err() != nil {
		return "no time left to run it alone"
	}
	r.announce("rerun of " + id.String())
	deadline, _ := ctx.Deadline()
	s.flags += fmt.Sprint(" -timeout=", time.Until(deadline)) // go test does not pass an interrupt on to the test
	res := &result{stage: stage{name: s.name}, logFile: logFile}
	res.run(ctx, s.goTest(reportFlags, s.patternFor(id), id.pkg))
	passed := slices.ContainsFunc(res.tests, func(t *test) bool { return t.testID == id && t.outcome == "pass" })
	switch {
	case ctx.Err() != nil:
		return "did not finish alone in the time left"
	case len(res.failures) > 0:
		return "failed alone too"
	case passed:
		return "passed alone"
	}
	return "did not run alone"
}
