package setupcmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestFailureLeavesNothingBehind(t *testing.T) {
	files := []file{{"ca.key", "a", private}, {"n1", "", folder}, {"n1/env", "b", private}, {"n1/env", "c", private}}
	for _, name := range []string{".", "new"} {
		parent := t.TempDir()
		err := createFolder(filepath.Join(parent, name), files)
		if !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s: %v", name, err)
		}
		if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
			t.Errorf("%s: left %v, %v", name, left, err)
		}
	}
}
