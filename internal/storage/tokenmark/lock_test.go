package tokenmark

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestRefusalNamesTheHolderIfItIsKnown(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, lockFileName)
	if err := os.WriteFile(file, []byte("a longer text of an earlier process\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	mustOpen(t, dir)
	for _, holder := range []string{fmt.Sprint(", PID ", os.Getpid()), ""} {
		want := "data directory " + dir + ": in use by another process" + holder
		if _, _, err := Open(dir); err == nil || err.Error() != want {
			t.Errorf("error %v; want %q", err, want)
		}
		if err := os.Truncate(file, 0); err != nil {
			t.Fatal(err)
		}
	}
}
