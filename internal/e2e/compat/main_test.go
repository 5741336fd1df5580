//go:build linux

package compat

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// version is a source tree and the programs built from it.
type version struct{ source, daemon, cli string }

var released, current version

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "holdfast-compat-")
	if err != nil {
		log.Fatal(err)
	}
	code := 1
	if err := build(dir); err != nil {
		log.Print(err)
	} else {
		code = m.Run()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

func build(dir string) error {
	current = version{source: "../../..", daemon: filepath.Join(dir, "current")}
	released = version{source: filepath.Join(dir, "source"), daemon: filepath.Join(dir, "server"), cli: filepath.Join(dir, "holdfast")}
	commit, err := os.ReadFile(filepath.Join(current.source, "tools/released"))
	if err != nil {
		return err
	}
	archive := filepath.Join(dir, "source.tar")
	for _, step := range [][]string{
		{current.source, "git", "archive", "--prefix=source/", "-o", archive, strings.TrimSpace(string(commit))},
		{dir, "tar", "-xf", archive},
		{released.source, "go", "build", "-buildvcs=false", "-o", dir, "./cmd/server", "./cmd/holdfast"},
		{current.source, "go", "build", "-buildvcs=false", "-o", current.daemon, "./cmd/server"},
	} {
		if _, err := output(step[0], step[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// output runs a command in dir and returns its standard output.
func output(dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%q: %w\n%s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := output(dir, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
