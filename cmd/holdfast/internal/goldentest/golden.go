// Package goldentest compares the CLI's help and output with files. Only tests import it.
package goldentest

import (
	"flag"
	"os"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "overwrite the golden files")

// Check compares got with the file at path. With -rewrite it writes the file instead.
func Check(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs; if that is meant, repeat this test with -rewrite\n%s", path, got)
	}
}
