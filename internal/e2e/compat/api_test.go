//go:build linux

package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestGoAPI(t *testing.T) { eachRelease(t, testGoAPI) }

func testGoAPI(t *testing.T, released version) {
	apidiff := run(t, current.source, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff")
	export := filepath.Join(t.TempDir(), "export")
	importable := run(t, released.source, "go", "list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	for pkg := range strings.FieldsSeq(importable) {
		if strings.Contains(pkg, "/internal/") {
			continue
		}
		t.Run(pkg, func(t *testing.T) {
			run(t, released.source, apidiff, "-w", export, pkg)
			if changes := run(t, current.source, apidiff, "-incompatible", export, pkg); changes != "" {
				t.Errorf("incompatible changes:\n%s", changes)
			}
		})
	}

	// apidiff exits with 0 whatever it finds, so make sure that a difference shows in its output.
	if run(t, current.source, apidiff, "-incompatible", export, "errors") == "" {
		t.Error("apidiff finds no difference between unrelated packages")
	}
}
