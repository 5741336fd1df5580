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
type version struct {
	name        string // the abbreviated commit, or "current"
	source, bin string
	releases    []string // the names of the releases up to this version, whose API it has
}

func (v version) daemon() string { return filepath.Join(v.bin, "server") }
func (v version) cli() string    { return filepath.Join(v.bin, "holdfast") }

func (v version) hasRaft() bool {
	_, err := os.Stat(filepath.Join(v.source, "internal/quorum"))
	return err == nil
}

var (
	releases []version
	current  version
)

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
	root, err := filepath.Abs("../../..")
	if err != nil {
		return err
	}
	commits, err := os.ReadFile(filepath.Join(root, "tools/released"))
	if err != nil {
		return err
	}
	var names []string
	for commit := range strings.FieldsSeq(string(commits)) {
		name := commit[:7]
		names = append(names, name)
		v := version{name: name, source: filepath.Join(dir, name), bin: filepath.Join(dir, name+"-bin"), releases: names}
		if _, err := output(root, "git", "archive", "--prefix="+name+"/", "-o", v.source+".tar", commit); err != nil {
			return err
		}
		if _, err := output(dir, "tar", "-xf", v.source+".tar"); err != nil {
			return err
		}
		if err := v.build(); err != nil {
			return err
		}
		releases = append(releases, v)
	}
	current = version{name: "current", source: root, bin: filepath.Join(dir, "current-bin"), releases: names}
	return current.build()
}

// build compiles the server, the CLI, and the Go program of each release that v must be compatible with.
func (v version) build() error {
	goBuild := func(args ...string) error {
		_, err := output(v.source, append([]string{"go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o"}, args...)...)
		return err
	}
	for _, release := range v.releases {
		program, err := filepath.Abs(filepath.Join("testdata", release, "main.go"))
		if err != nil {
			return err
		}
		if err := goBuild(filepath.Join(v.bin, release), program); err != nil {
			return err
		}
	}
	return goBuild(v.bin+"/", "./cmd/server", "./cmd/holdfast")
}

// eachRelease runs a parallel subtest for each release.
func eachRelease(t *testing.T, test func(t *testing.T, released version)) {
	t.Parallel()
	for _, v := range releases {
		parallel(t, v.name, func(t *testing.T) { test(t, v) })
	}
}

func parallel(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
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
