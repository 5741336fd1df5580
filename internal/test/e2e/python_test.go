package e2e

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// runInPythonClientDir runs a command in the Python client's directory and returns its output.
func runInPythonClientDir(t *testing.T, env []string, command ...string) string {
	t.Helper()
	harness.Need(t, command[0])
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute) // for a hang; on a busy machine the free-threaded suite can take 10
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGABRT) } // makes Python print a traceback
	cmd.WaitDelay = 10 * time.Second                                         // child processes may keep the output open
	cmd.Dir = filepath.Join(repoRoot, "clients/python")
	cmd.Env = append(append(os.Environ(), env...), "HOLDFASTD="+harness.Holdfastd.Path())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

// The system's mypy checks all Python sources. The current checkers check what users see: the
// package, and the programs in tests/types.
func TestPythonTypes(t *testing.T) {
	t.Parallel()
	public := append([]string{"holdfast", "pytest_holdfast.py"}, pythonFiles(t, "tests/types/*.py")...)
	t.Run("system-mypy", func(t *testing.T) {
		runInPythonClientDir(t, nil, "mypy", "--cache-dir="+t.TempDir(), "--exclude=tests/types/", "holdfast", "tests", "../../examples/python")
	})
	t.Run("mypy", func(t *testing.T) {
		mypy := harness.PinnedRuntime(t, "python-newest").Program(t, "mypy")
		runInPythonClientDir(t, nil, append([]string{mypy, "--strict", "--cache-dir=" + t.TempDir(), "../../examples/testing/python"}, public...)...)
	})
	t.Run("pyright", func(t *testing.T) {
		python, node := harness.PinnedRuntime(t, "python-newest").Program(t, "python3"), harness.PinnedRuntime(t, "node-newest")
		pyright := filepath.Join(node.Dir(t), "tools/node_modules/.bin/pyright")
		runInPythonClientDir(t, []string{node.PathEnv(t)}, append([]string{pyright, "--warnings", "--pythonpath", python}, public...)...)
	})
}

// Run the Python client's own tests: golden frames, the sync and asyncio clients against a real
// node, and a cluster whose nodes fail and restart.
func TestPythonClient(t *testing.T) {
	t.Parallel()
	frameworks := pythonFiles(t, frameworkTests)
	files := slices.DeleteFunc(pythonFiles(t, "tests/test*.py"), func(file string) bool { return slices.Contains(frameworks, file) })
	for _, python := range harness.Runtimes(t, "python") {
		t.Run(python.Name, func(t *testing.T) { runPythonTests(t, python, files) })
	}
}

// frameworkTests matches the tests that import the libraries of tools/runtimes/libraries.txt.
const frameworkTests = "tests/test_frameworks*.py"

// sampleTests also needs tools/runtimes/tools.txt, which only the newest Python has.
const sampleTests = "tests/test_frameworks_samples.py"

func TestPythonFrameworkSamples(t *testing.T) {
	t.Parallel()
	runPythonTests(t, harness.PinnedRuntime(t, "python-newest"), []string{sampleTests})
}

func TestPythonFrameworks(t *testing.T) {
	t.Parallel()
	harness.Need(t, "redis-server")
	files := slices.DeleteFunc(pythonFiles(t, frameworkTests), func(file string) bool { return file == sampleTests })
	for _, python := range harness.Runtimes(t, "python") {
		if python.System() || python.Name == "python-free-threaded" { // gevent needs the GIL
			continue
		}
		t.Run(python.Name, func(t *testing.T) { runPythonTests(t, python, files) })
	}
}

func runPythonTests(t *testing.T, python harness.Runtime, files []string) {
	t.Helper()
	if len(files) == 0 {
		t.Fatal("no test files")
	}
	command := []string{python.Program(t, "python3"), "-X", "dev", "-m", "unittest"}
	for _, file := range files {
		command = append(command, strings.TrimSuffix(filepath.Base(file), ".py"))
	}
	tests, err := filepath.Abs(filepath.Join(repoRoot, "clients/python/tests"))
	if err != nil {
		t.Fatal(err)
	}
	if output := runInPythonClientDir(t, []string{"PYTHONPATH=" + tests}, command...); strings.Contains(output, "skipped=") {
		t.Errorf("tests were skipped:\n%s", output)
	}
}

// pythonFiles returns the matching files in the Python client's directory.
func pythonFiles(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := fs.Glob(os.DirFS(filepath.Join(repoRoot, "clients/python")), pattern)
	if err != nil {
		t.Fatal(err)
	}
	return files
}
