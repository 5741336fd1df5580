// Package faulty builds the project with a deliberate fault in one source file, to show that a test
// detects it. It uses the go command's -overlay flag, so the product needs no switch for it.
package faulty

import (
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
	source, err := filepath.Abs(source)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), old); n != 1 {
		t.Fatalf("%s has this %d times, not once:\n%s", source, n, old)
	}
	dir := t.TempDir()
	replacement, file := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {source: replacement}})
	if err != nil {
		t.Fatal(err)
	}
	for path, content := range map[string][]byte{replacement: []byte(strings.Replace(string(text), old, changed, 1)), file: overlay} {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return file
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
