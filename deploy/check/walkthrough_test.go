package check

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// walkthroughPlaces maps the first line of a command block in docs/running/production.md to the functions
// of walkthrough.sh that run the block.
var walkthroughPlaces = map[string][]string{
	"# On your machine":                            {"as_user"},
	"# On n1, as root":                             {"as_root n1"},
	"# On every node and on your machine, as root": {"as_root n1", "as_root n2", "as_root n3", "as_root workstation"},
}

// walkthroughHosts replaces the page's hosts with a reader's.
var walkthroughHosts = strings.NewReplacer("n1.example", "lock-a.test", "n2.example", "10.0.0.2", "n3.example", "db7")

// walkthroughStep is a command block and the output that the page shows for it, if any.
type walkthroughStep struct {
	commands, output string
	runners          []string
	pasted           bool // the commands are those that the previous step has printed
}

// readWalkthrough returns the steps of docs/running/production.md. Every code block must be one, or the
// output of one. The reader's hosts replace the page's only where holdfast setup takes them.
func readWalkthrough(t *testing.T) (steps []walkthroughStep) {
	t.Helper()
	page, err := os.ReadFile(repoRoot + "/docs/running/production.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?ms)^ *```(.*?)\n(.*?)^ *```$").FindAllStringSubmatch(string(page), -1) {
		language, text := block[1], block[2]
		place, _, _ := strings.Cut(text, "\n")
		switch last := len(steps) - 1; {
		case language == "sh" && walkthroughPlaces[place] != nil:
			steps = append(steps, walkthroughStep{commands: text, runners: walkthroughPlaces[place]})
		case language == "text" && last >= 0 && steps[last].output == "":
			steps[last].output = walkthroughHosts.Replace(text)
			if strings.Contains(steps[last].commands, "holdfast setup") {
				steps[last].commands = walkthroughHosts.Replace(steps[last].commands)
				steps = append(steps, walkthroughStep{commands: steps[last].output, runners: steps[last].runners, pasted: true})
			}
		default:
			t.Fatalf("this block is neither commands for a known place nor their output:\n%s", block[0])
		}
	}
	if len(steps) == 0 {
		t.Fatal("the page has no commands")
	}
	return steps
}

func TestWalkthroughIsShort(t *testing.T) {
	lines := 0
	for _, step := range readWalkthrough(t)[1:] { // after the installation
		lines += len(regexp.MustCompile(`(?m)^[^#\n]`).FindAllString(step.commands, -1))
		if strings.HasPrefix(step.output, "Healthy") || strings.Contains(step.output, "\nHealthy") {
			break
		}
	}
	if lines > 12 {
		t.Errorf("a healthy cluster takes %d shell lines", lines)
	}
}

// outputMatches reports whether got is the output that a page shows. "…" stands for any text within
// a line, "⋮" for the remaining lines, and the width of columns does not matter.
func outputMatches(shown, got string) bool {
	normalize := func(text string) string {
		return regexp.MustCompile(` +`).ReplaceAllString(strings.TrimSpace(text), " ")
	}
	pattern := strings.NewReplacer("…", ".+", "⋮", "(?s:.+)").Replace(regexp.QuoteMeta(normalize(shown)))
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(got))
}

// testWalkthrough follows docs/running/production.md with the release in $REPO, which the shell commands in
// exports set. It compares the standard output of each step with the page.
func testWalkthrough(t *testing.T, exports string) {
	steps, dir := readWalkthrough(t), t.TempDir()
	var script strings.Builder
	for i, step := range steps {
		writeFile(t, filepath.Join(dir, fmt.Sprint(i)), step.commands)
		if step.pasted {
			fmt.Fprintf(&script, "cp %d.0 %d\n", i-1, i)
		}
		for j, runner := range step.runners {
			fmt.Fprintf(&script, "cat %[1]d >&2\n%[3]s \"$(<%[1]d)\" | tee %[1]d.%[2]d >&2\n", i, j, runner)
		}
	}
	script.WriteString("expect_renewed_certificates\n")
	writeFile(t, filepath.Join(dir, "page.sh"), script.String())
	runShell(t, dir, exports+`unshare --net --mount --pid --fork --kill-child --mount-proc "$REPO/deploy/check/testdata/install/walkthrough.sh" ./page.sh`)
	for i, step := range steps {
		for j, runner := range step.runners {
			got, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("%d.%d", i, j)))
			if err != nil {
				t.Fatal(err)
			}
			if step.output != "" && !outputMatches(step.output, string(got)) {
				t.Errorf("%s:\n%s\nprinted:\n%s\nbut the page shows:\n%s", runner, step.commands, got, step.output)
			}
		}
	}
}
