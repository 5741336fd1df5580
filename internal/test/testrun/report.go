package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The report shows the output of the first few failures. The logs have the rest.
const (
	maxExcerpts     = 4
	maxExcerptLines = 20
	maxFailureLines = 6 // from the part that an excerpt omits
	maxLineBytes    = 240
)

func (r *result) passed(noSkip bool) bool {
	return len(r.failures) == 0 && !(noSkip && r.count((*test).skipped) > 0)
}

// line returns the stage's line of progress.
func (r *result) line(noSkip bool) string {
	if r.stage.leftOut != "" {
		return fmt.Sprintf("skip  %-14s %s", r.stage.name, r.stage.leftOut)
	}
	verdict := "ok"
	if !r.passed(noSkip) {
		verdict = "FAIL"
	}
	var counts []string
	add := func(what string, match func(*test) bool) {
		if n := r.count(match); n > 0 {
			counts = append(counts, fmt.Sprint(n, " ", what))
		}
	}
	add("passed", func(t *test) bool { return t.outcome == "pass" })
	add("failed", func(t *test) bool { return t.outcome == "fail" })
	add("skipped", (*test).skipped)
	add("left to a later tier", func(t *test) bool { return t.slow })
	return strings.TrimSpace(fmt.Sprintf("%-4s  %-14s %4.0f s  %4.0f s of CPU  %s", verdict, r.stage.name, r.elapsed.Seconds(), r.cpu.Seconds(), strings.Join(counts, ", ")))
}

// summarize prints the final report, and returns whether the run passed.
func (r *runner) summarize(elapsed time.Duration) (passed bool) {
	passed = true
	var failures []failure
	var cpu time.Duration
	shown := map[string]bool{} // by their first lines, since a compile error fails several stages
	for _, res := range r.results {
		passed = passed && res.passed(r.noSkip)
		cpu += res.cpu
		for _, f := range res.failures {
			failures = append(failures, f)
			text := excerpt(f.output)
			lines := strings.SplitN(text, "\n", 4)
			if start := strings.Join(lines[:len(lines)-1], "\n"); !shown[start] && len(shown) < maxExcerpts {
				shown[start] = true
				fmt.Fprintf(r.out, "\n--- %s (from %s)\n%s", f.what, res.logFile, text)
			}
		}
	}
	r.printSkipped()
	if passed {
		fmt.Fprintf(r.out, "passed in %v, with %.0f s of CPU\n", elapsed.Round(time.Second), cpu.Seconds())
		return true
	}
	fmt.Fprintf(r.out, "\nFAILED after %v; the logs are in %s\n", elapsed.Round(time.Second), r.logDir)
	for _, f := range failures {
		if f.alone != "" {
			f.what += ": " + f.alone
		}
		fmt.Fprintf(r.out, "%s\n    %s\n", f.what, f.repeat)
	}
	return false
}

var sourcePrefix = regexp.MustCompile(`^\s*\S+\.go:\d+: `)

// printSkipped lists the skipped tests by reason.
func (r *runner) printSkipped() {
	byReason := map[string][]string{}
	for _, res := range r.results {
		for _, t := range res.tests {
			if t.skipped() {
				lines := strings.Split(strings.TrimSpace("\n"+t.output.String()), "\n") // the reason precedes "--- SKIP"
				reason := sourcePrefix.ReplaceAllString(lines[max(0, len(lines)-2)], "")
				byReason[reason] = append(byReason[reason], t.name)
			}
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		names := byReason[reason]
		if len(names) > 3 {
			names = append(names[:3], fmt.Sprintf("and %d more", len(names)-3))
		}
		fmt.Fprintf(r.out, "skipped (%s): %s\n", reason, strings.Join(names, ", "))
	}
	if r.noSkip && len(byReason) > 0 {
		fmt.Fprintln(r.out, "NO_SKIP=1 makes a skipped test a failure")
	}
}

// processLog matches the first log that the harness prints after a test has failed.
var processLog = regexp.MustCompile(`(?m)^.*: log of \S+, PID \d+:$`)

// excerpt returns the start and the end of a failure's output, without the logs of its processes.
func excerpt(output string) string {
	if at := processLog.FindStringIndex(output); at != nil {
		output = output[:at[0]]
	}
	lines := strings.Split(strings.TrimRight(output, "\n"), "\n")
	if cut := len(lines) - maxExcerptLines; cut > 1 {
		const start = maxExcerptLines / 2
		summary := summarizeOmitted(lines[start : start+cut])
		lines = slices.Replace(lines, start, start+cut, summary...)
	}
	var b strings.Builder
	for _, line := range lines {
		if len(line) > maxLineBytes {
			line = strings.ToValidUTF8(line[:maxLineBytes], "") + "…"
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

// failureLine matches the lines in which Maven, unittest, pytest and Node.js name a failure.
var failureLine = regexp.MustCompile(`^\s*(\[ERROR\]|FAIL:|ERROR:|FAILED|not ok|✖) +\S`)

// summarizeOmitted returns the first lines that name a failure, and a count of the others.
func summarizeOmitted(lines []string) []string {
	var kept []string
	for _, line := range lines {
		if len(kept) < maxFailureLines && failureLine.MatchString(line) {
			kept = append(kept, line)
		}
	}
	return append(kept, fmt.Sprintf("    [%d more lines]", len(lines)-len(kept)))
}
