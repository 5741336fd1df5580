// Package testenv has helpers shared by the tests of the daemon and of its configuration.
package testenv

import (
	"flag"
	"os"
	"strings"
	"testing"
)

// Set replaces all HOLDFAST_ variables with vars, each NAME=VALUE, until the test ends. Default data
// directories go into a temporary directory.
func Set(t *testing.T, vars ...string) {
	t.Setenv("STATE_DIRECTORY", "")
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.Contains(strings.ToUpper(name), "HOLDFAST_") {
			t.Setenv(name, "") // makes the test restore the variable when it ends
			os.Unsetenv(name)
		}
	}
	for _, v := range vars {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
}

var rewriteGolden = flag.Bool("rewrite", false, "rewrite the golden files and docs/reference/configuration.md")

// Golden compares got with a golden file. With -rewrite it updates the file first.
func Golden(t *testing.T, file, got string) {
	t.Helper()
	if *rewriteGolden {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s is out of date (make generate, or go test -rewrite):\n%s", file, got)
	}
}
