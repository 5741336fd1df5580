package access

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"holdfast/internal/test/harness"
)

const repoRoot = "../../../.."

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goClientArg {
		runGoClient(os.Args[2])
		return
	}
	os.Exit(harness.WithPrograms(m, harness.Holdfastd, harness.Holdfast).Run())
}

// writeFile writes text to a temporary file and returns its path.
func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitLog waits for a line in a node's log that matches pattern.
func awaitLog(t *testing.T, n *harness.Server, pattern string) {
	t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	n.Log.AwaitLine(t, pattern, 0, func(l harness.Line) bool { return matches(l.Text) })
}
