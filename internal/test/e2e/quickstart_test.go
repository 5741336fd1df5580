package e2e

import (
	"os/exec"
	"strings"
	"testing"
)

const repoRoot = "../../.."

func TestQuickstartExample(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	cmd := exec.Command("go", "run", "./examples/quickstart", d.nativeAddr)
	cmd.Dir = repoRoot
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "fencing token") {
		t.Errorf("go run ./examples/quickstart: %v\n%s", err, out)
	}
}
