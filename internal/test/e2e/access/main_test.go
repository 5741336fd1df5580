package access

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/test/harness"
)

const repoRoot = "../../../.."

func TestMain(m *testing.M) {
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
