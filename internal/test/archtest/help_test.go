package archtest

import (
	"os/exec"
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
