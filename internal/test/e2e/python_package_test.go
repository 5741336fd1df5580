package e2e

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The pinned setuptools finds nothing deprecated in the package.
func TestPythonPackage(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	python, dir := harness.PinnedRuntime(t, "python").Program(t, "python3"), t.TempDir()
	source := dir + "/source" // setuptools builds in place
	runInPythonClientDir(t, nil, "sh", "-c", `mkdir "$0" && cp -r holdfast pytest_holdfast.py LICENSE README.md pyproject.toml "$0"`, source)
	output := runInPythonClientDir(t, nil, python, "-m", "pip", "wheel", "--verbose", "--no-index", "--no-build-isolation", "--wheel-dir", dir, source)
	if warnings := regexp.MustCompile(`.*\wWarning: .*`).FindAllString(output, -1); warnings != nil {
		t.Errorf("the build warned:\n%s", strings.Join(warnings, "\n"))
	}
	wheel, err := zip.OpenReader(filepath.Join(dir, onlyMatch(t, os.DirFS(dir), "*.whl")))
	if err != nil {
		t.Fatal(err)
	}
	defer wheel.Close()
	metadata, err := fs.ReadFile(wheel, onlyMatch(t, wheel, "*.dist-info/METADATA"))
	if err != nil || !regexp.MustCompile(`(?m)^License-Expression: Apache-2.0$`).Match(metadata) {
		t.Errorf("the metadata names no license, error %v:\n%.500s", err, metadata)
	}
}

func onlyMatch(t *testing.T, files fs.FS, pattern string) string {
	t.Helper()
	found, err := fs.Glob(files, pattern)
	if err != nil || len(found) != 1 {
		t.Fatalf("%s matches %v, error %v", pattern, found, err)
	}
	return found[0]
}
