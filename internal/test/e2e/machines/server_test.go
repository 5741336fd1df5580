//go:build machines

package machines

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/internal/test/faulty"
)

// storage is a way to run the server that promises to lose nothing.
type storage struct {
	name      string
	nodes     int
	sizeGauge string // falls at a compaction or checkpoint
	env       []string
}

var storages = []storage{
	{"journal", 1, "holdfast_journal_bytes", nil},
	{"raft", 3, "holdfast_raft_log_bytes", []string{
		"HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_SUSPICION=5s", "HOLDFAST_HEARTBEAT=500ms",
	}},
}

// buildServer returns a statically linked holdfastd.
func buildServer(t *testing.T, arch string, edits []faulty.Edit) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "holdfastd")
	build := exec.Command("go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-overlay", faulty.OverlayAll(t, edits), "-o", path, "holdfast/cmd/server")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+arch)
	mustRun(t, build)
	return path
}

func mustRun(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
