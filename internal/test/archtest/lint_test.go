package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// make lint passes on a clean tree even if it checks nothing, so this gives it mistakes to find.
func TestLintRejectsJavaScriptMistakes(t *testing.T) {
	t.Parallel()
	runtime := harness.PinnedRuntime(t, "node").Dir(t)
	dir := t.TempDir()
	// The stand-in for git exempts Old.java, and lists $FILE as the only file of the repository.
	prepare := exec.Command("sh", "-ec", `
		mkdir "$0/tools"
		cp eslint.config.cjs "$0"
		cp tools/lint.sh "$0/tools"
		cd "$0/tools"
		printf '#!/bin/sh\necho "node $RUNTIME"\n' >runtimes.sh
		printf '#!/bin/sh\nif [ "$1" = ls-files ]; then echo "$FILE"; else echo Old.java; fi\n' >git
		chmod +x runtimes.sh git`, dir)
	prepare.Dir = moduleRoot
	if out, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct{ file, source, rule string }{
		{"clean.js", "console.log(process.pid === 1);", ""},
		{"recommended.js", "console.log(proces.pid === 1);", "no-undef"},
		{"own.mjs", "console.log(process.pid == 1);", "eqeqeq"},
		{"own.cjs", "var pid = process.pid; console.log(pid === 1);", "no-var"},
	} {
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.source), 0o600); err != nil {
			t.Fatal(err)
		}
		lint := exec.Command(dir + "/tools/lint.sh")
		lint.Env = append(os.Environ(), "PATH="+dir+"/tools:"+os.Getenv("PATH"), "RUNTIME="+runtime, "FILE="+c.file)
		out, err := lint.CombinedOutput()
		if (err == nil) != (c.rule == "") || !strings.Contains(string(out), c.rule) {
			t.Errorf("%s: want a report of the rule %q (empty: none), got %v:\n%s", c.file, c.rule, err, out)
		}
	}
	for _, noSkip := range []string{"", "1"} { // without ESLint, only CI fails
		lint := exec.Command(dir + "/tools/lint.sh")
		lint.Env = append(os.Environ(), "PATH="+dir+"/tools:"+os.Getenv("PATH"), "RUNTIME=", "FILE=clean.js", "NO_SKIP="+noSkip)
		out, err := lint.CombinedOutput()
		if (err == nil) != (noSkip == "") || !strings.Contains(string(out), "ESLint is missing") {
			t.Errorf("without ESLint and with NO_SKIP=%q, got %v:\n%s", noSkip, err, out)
		}
	}
}
