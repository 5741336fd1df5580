package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// serviceDir is examples/service, from the directory of a client.
const serviceDir = "../../examples/service"

// Run the tests of the services in examples/service. TestJavaRelease does
// that for Java, and TestGuides in package docs runs the services together.
func TestServiceTests(t *testing.T) {
	t.Parallel()
	t.Run("python", testPythonService)
	t.Run("node", func(t *testing.T) {
		node := harness.PinnedRuntime(t, "node").Program(t, "node")
		runInJSClientDir(t, nil, node, "--test", serviceDir+"/node/billing.test.mjs")
	})
}

// pytest finds the fixture in the installed package, and runs the tests in parallel.
func testPythonService(t *testing.T) {
	runtime, source, site := harness.PinnedRuntime(t, "python"), t.TempDir(), t.TempDir()
	python := runtime.Program(t, "python3")
	if err := os.CopyFS(source, os.DirFS(filepath.Join(repoRoot, "clients/python"))); err != nil { // setuptools builds in place
		t.Fatal(err)
	}
	runInPythonClientDir(t, nil, python, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--target", site, source)
	env := []string{"PYTHONPATH=" + site, "HOLDFAST_TLS=true"}
	// A runner may import the client before pytest starts, and the plugin must cause no warning then.
	const runner = "import holdfast, pytest, sys; sys.exit(pytest.main())"
	runInPythonClientDir(t, env, python, "-c", runner, "-Werror", "-p", "no:cacheprovider", "--numprocesses=2", serviceDir+"/python")
	if out := runInPythonClientDir(t, nil, python, "-c", "import pytest_holdfast, sys; print('holdfast' in sys.modules)"); strings.TrimSpace(out) != "False" {
		t.Errorf("loading the plugin imports the client: %s", out)
	}
}
