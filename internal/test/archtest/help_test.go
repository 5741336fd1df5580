package archtest

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"holdfast/internal/test/harness"
)

func TestMakeHelpFitsATerminal(t *testing.T) {
	const columns = 80
	harness.Need(t, "make")
	out, err := exec.Command("make", "--no-print-directory", "-C", moduleRoot, "help").Output()
	if err != nil || !strings.Contains(string(out), "make test ") {
		t.Fatalf("make help does not list the targets: %v\n%s", err, out)
	}
	for line := range strings.SplitSeq(string(out), "\n") {
		if width := utf8.RuneCountInString(line); width > columns {
			t.Errorf("%d columns, but only %d fit; move details to docs/internals:\n%s", width, columns, line)
		}
	}
}

func TestMakeHelpListsEveryDescribedTarget(t *testing.T) {
	harness.Need(t, "make")
	makefile, err := os.ReadFile(moduleRoot + "/Makefile")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("make", "--no-print-directory", "-C", moduleRoot, "help").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^(\S+):.*## `).FindAllStringSubmatch(string(makefile), -1) {
		if !strings.Contains(string(out), "make "+m[1]+" ") {
			t.Errorf("make help does not list %s", m[1])
		}
	}
}
