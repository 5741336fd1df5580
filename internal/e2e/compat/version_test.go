//go:build linux

package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// clientSources returns what each client's package is made of, as git pathspecs.
func clientSources(t *testing.T) map[string][]string {
	t.Helper()
	// The packages that tools/gomodules.sh puts in the client module. The test server goes in the other one.
	const testServer = "holdfast/client/holdfasttest"
	packages := slices.DeleteFunc(strings.Fields(run(t, current.source, "go", "list", "./client/...")),
		func(name string) bool { return strings.HasPrefix(name, testServer) })
	goPaths := []string{":!*_test.go"}
	for name := range strings.FieldsSeq(run(t, current.source, append([]string{"go", "list", "-deps"}, packages...)...)) {
		if dir, ours := strings.CutPrefix(name, "holdfast/"); ours {
			goPaths = append(goPaths, ":(glob)"+dir+"/*.go")
		}
	}
	return map[string][]string{
		"Go":         goPaths,
		"Python":     {"clients/python/holdfast", "clients/python/pyproject.toml"},
		"JavaScript": {"clients/js/src", "clients/js/index.*", "clients/js/package.json", "package.json"},
	}
}

func TestVersionCopiesAgree(t *testing.T) {
	if _, err := output(current.source, "tools/version.sh", "--check"); err != nil {
		t.Error(err)
	}
}

// Package managers skip an upgrade to a version that they have already.
func TestChangedClientHasNewVersion(t *testing.T) {
	version, sources := current.packageVersion(t), clientSources(t)
	for _, released := range releases {
		if released.packageVersion(t) != version {
			continue
		}
		for client, paths := range sources {
			changed, err := output(current.source, append([]string{"git", "diff", "--name-only", released.name, "--"}, paths...)...)
			if err != nil {
				t.Fatal(err)
			}
			if files := strings.Fields(changed); len(files) > 0 {
				t.Errorf("the %s client still has version %s of release %s, but these files changed: %v\nSet a new version with tools/version.sh",
					client, version, released.name, files)
			}
		}
	}
}

// packageVersion reads the npm package's copy, because the first releases have no file VERSION.
func (v version) packageVersion(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(v.source, "clients/js/package.json"))
	if err != nil {
		t.Fatal(err)
	}
	var manifest struct{ Version string }
	if err := json.Unmarshal(text, &manifest); err != nil {
		t.Fatal(err)
	}
	return manifest.Version
}
