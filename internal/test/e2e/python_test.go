package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// runInPythonClientDir runs a command in the Python client's directory and returns its output.
func runInPythonClientDir(t *testing.T, command ...string) string {
	t.Helper()
	harness.Need(t, command[0])
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGABRT) } // makes Python print a traceback
	cmd.WaitDelay = 10 * time.Second                                         // child processes may keep the output open
	cmd.Dir = filepath.Join(repoRoot, "clients/python")
	cmd.Env = append(os.Environ(), "HOLDFASTD="+harness.Holdfastd.Path())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

func TestPythonTypes(t *testing.T) {
	t.Parallel()
	runInPythonClientDir(t, "mypy", "--cache-dir="+t.TempDir(), "holdfast", "tests", "../../examples/python")
}

// Run the Python client's own tests: golden frames, the sync and asyncio clients against a real
// node, a cluster whose nodes fail and restart, and real frameworks.
func TestPythonClient(t *testing.T) {
	t.Parallel()
	if output := runInPythonClientDir(t, "python3", "-X", "dev", "-m", "unittest", "discover", "-s", "tests"); strings.Contains(output, "skipped=") {
		t.Errorf("tests were skipped:\n%s", output)
	}
}
