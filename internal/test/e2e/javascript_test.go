package e2e

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// runInJSClientDir runs a command in the JavaScript client's directory and returns its output.
func runInJSClientDir(t *testing.T, command string, args ...string) string {
	t.Helper()
	harness.Need(t, "node", command)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command, args...)
	cmd.Dir = filepath.Join(repoRoot, "clients/js")
	cmd.Env = append(os.Environ(), "HOLDFASTD="+harness.Holdfastd.Path())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s %v: %v\n%s", command, args, err, out)
	}
	return string(out)
}

// Type-check the sources against index.d.ts, and then index.d.ts as users see it, without Node's
// types.
func TestJavaScriptTypes(t *testing.T) {
	t.Parallel()
	runInJSClientDir(t, "tsc", "--project", "test/types")
	runInJSClientDir(t, "tsc", "--project", "test/types/tsconfig.usage.json")
}

// Run the JavaScript client's own tests: golden frames, a real node, and a cluster whose nodes fail
// and restart.
func TestJavaScriptClient(t *testing.T) {
	t.Parallel()
	files, err := fs.Glob(os.DirFS(filepath.Join(repoRoot, "clients/js")), "test/*.test.js")
	if err != nil || len(files) == 0 {
		t.Fatalf("no test files: %v", err)
	}
	output := runInJSClientDir(t, "node", append([]string{"--test"}, files...)...)
	if !regexp.MustCompile(`(?m)^\S+ skipped 0$`).MatchString(output) {
		t.Errorf("tests were skipped:\n%s", output)
	}
}
