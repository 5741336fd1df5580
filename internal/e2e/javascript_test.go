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
)

// javascript runs a command in the folder of the JavaScript client and returns what it said.
func javascript(t *testing.T, command string, args ...string) string {
	t.Helper()
	for _, program := range []string{"node", command} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command, args...)
	cmd.Dir = filepath.Join(root, "clients/js")
	cmd.Env = append(os.Environ(), "HOLDFASTD="+filepath.Join(bin, "holdfastd"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s %v: %v\n%s", command, args, err, out)
	}
	return string(out)
}

// The sources, and index.d.ts against them; then index.d.ts as its users see it, without the types of Node.
func TestJavaScriptTypes(t *testing.T) {
	javascript(t, "tsc", "--project", "test/types")
	javascript(t, "tsc", "--project", "test/types/tsconfig.usage.json")
}

// Golden frames, a real node, and a cluster whose nodes fail and are restarted.
func TestJavaScriptClient(t *testing.T) {
	files, err := fs.Glob(os.DirFS(filepath.Join(root, "clients/js")), "test/*.test.js")
	if err != nil || len(files) == 0 {
		t.Fatalf("no test files: %v", err)
	}
	said := javascript(t, "node", append([]string{"--test"}, files...)...)
	if !regexp.MustCompile(`(?m)^\S+ skipped 0$`).MatchString(said) {
		t.Errorf("tests were skipped:\n%s", said)
	}
}
