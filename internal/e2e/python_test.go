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
)

// python runs a command in the folder of the Python client and returns what it said.
func python(t *testing.T, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGABRT) } // then Python says where it is
	cmd.WaitDelay = 10 * time.Second                                         // what it has started may go on
	cmd.Dir = filepath.Join(root, "clients/python")
	cmd.Env = append(os.Environ(), "HOLDFASTD="+filepath.Join(bin, "holdfastd"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

func TestPythonTypes(t *testing.T) {
	python(t, "mypy", "--cache-dir="+filepath.Join(bin, "mypy"), "holdfast", "tests", "../../examples/python")
}

// Golden frames, both faces of the client with a real node, a cluster whose nodes fail and are restarted, and real frameworks.
func TestPythonClient(t *testing.T) {
	if said := python(t, "python3", "-X", "dev", "-m", "unittest", "discover", "-s", "tests"); strings.Contains(said, "skipped=") {
		t.Errorf("tests were skipped:\n%s", said)
	}
}
