//go:build linux && (amd64 || arm64)

package filetrace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// replaceFile replaces the file "a" in dir durably, and stops at the first error.
func replaceFile(dir string) error {
	f, err := os.Create(filepath.Join(dir, "b"))
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString("new"); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), filepath.Join(dir, "a")); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

func TestCrashesBeforeEachOperation(t *testing.T) {
	dir := t.TempDir()
	Image{"a": "old"}.Restore(t, dir)
	disk := NewDisk(t, dir)
	defer disk.Close()
	var got strings.Builder
	record := func(op Op) syscall.Errno {
		crashes := disk.Crashes()
		fmt.Fprintln(&got, op, crashes[0].Left, crashes[1].Left, crashes[2].Left)
		disk.Apply(op)
		return 0
	}
	Run(t, dir, record, func() {
		if err := errors.Join(replaceFile(dir), replaceFile(t.TempDir())); err != nil {
			t.Error(err)
		}
	})
	record(Op{"end", "."})
	const want = `open b map[a:old] map[a:old] map[a:old]
write b map[a:old b:] map[a:old b:] map[a:old]
rename b map[a:old b:new] map[a:old b:] map[a:old]
sync a map[a:new] map[a:] map[a:old]
open . map[a:new] map[a:new] map[a:old]
sync . map[a:new] map[a:new] map[a:old]
end . map[a:new] map[a:new] map[a:new]
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestFailingEachOperation(t *testing.T) {
	const operations = 6
	for n := range operations + 1 {
		var err error
		dir := t.TempDir()
		op, failed := Failing(t, dir, n, func() { err = replaceFile(dir) })
		if failed != (n < operations) || errors.Is(err, syscall.EIO) != failed {
			t.Errorf("operation %d, %v: failed %v, error %v", n, op, failed, err)
		}
	}
}
