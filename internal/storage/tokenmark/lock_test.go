package tokenmark

import (
	"errors"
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

func TestIsLocked(t *testing.T) {
	for name, c := range map[string]struct {
		change func(t *testing.T, path string) error
		want   bool
	}{
		"nothing has changed":   {func(*testing.T, string) error { return nil }, true},
		"the lock file is gone": {func(_ *testing.T, path string) error { return os.Remove(filepath.Join(path, lockFileName)) }, true},
		"another process has locked a new lock file": {func(t *testing.T, path string) error {
			os.Remove(filepath.Join(path, lockFileName))
			other, _, err := Open(path)
			t.Cleanup(func() { other.Close() })
			return err
		}, false},
		"another directory has the path": {func(_ *testing.T, path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.Mkdir(path, 0o700))
		}, false},
		"the directory was deleted and created again": {func(_ *testing.T, path string) error {
			return errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "data")
			d, _, err := Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			if err := c.change(t, path); err != nil {
				t.Fatal(err)
			}
			if got := d.IsLocked(); got != c.want {
				t.Fatalf("got %t", got)
			}
			if c.want {
				if _, _, err := Open(path); !errors.Is(err, ErrInUse) {
					t.Errorf("a second Open returned %v", err)
				}
			}
		})
	}
}

func TestMarkIsStoredInANewDirectoryButNotInAnothers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	d, _ := mustOpen(t, path)
	if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700)); err != nil {
		t.Fatal(err)
	}
	mustStore(t, d, 8)
	other, _ := mustOpen(t, path)
	mustStore(t, other, 800)
	err := d.Store(16)
	if mark, _ := readMark(filepath.Join(path, markFileName)); err == nil || mark != 800 {
		t.Errorf("Store returned %v, and the other's mark is now %d", err, mark)
	}
}
