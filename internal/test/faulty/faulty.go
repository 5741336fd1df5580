// Package faulty builds the project with a deliberate fault in one source file, to show that a test
// detects it. It uses the go command's -overlay flag, so the product needs no switch for it.
package faulty

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Overlay returns a file for the -overlay flag that replaces old with changed in source. old must
// occur exactly once.
func Overlay(t testing.TB, source, old, changed string) string {
	t.Helper()
	return OverlayAll(t, []Edit{{source, old, changed}})
}

// Edit replaces Old, which must occur exactly once in the file Source, with New.
type Edit struct{ Source, Old, New string }

// OverlayAll is Overlay for several edits.
func OverlayAll(t testing.TB, edits []Edit) string {
	t.Helper()
	replace := map[string]string{}
	for _, e := range edits {
		source, err := filepath.Abs(e.Source)
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(cmp.Or(replace[source], source))
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(text), e.Old); n != 1 {
			t.Fatalf("%s has this %d times, not once:\n%s", source, n, e.Old)
		}
		replace[source] = writeTemp(t, "changed.go", []byte(strings.Replace(string(text), e.Old, e.New, 1)))
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return writeTemp(t, "overlay.json", overlay)
}

func writeTemp(t testing.TB, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// BuildTest builds the tests of the current directory with a fault and returns the binary.
func BuildTest(t testing.TB, source, old, changed string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "faulty.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", Overlay(t, source, old, changed), "-o", binary, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}
