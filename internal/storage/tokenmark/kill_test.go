//go:build linux && (amd64 || arm64)

package tokenmark

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"holdfast/internal/test/filetrace"
)

// After a kill or a power failure at any file operation, the mark is readable and at least the last
// one that Store has reported.
func TestCrashAtEveryFileOperation(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	filetrace.Image{tempFileName: strings.Repeat("a longer leftover", 20)}.Restore(t, d.path)
	disk := filetrace.NewDisk(t, d.path)
	defer disk.Close()
	var reported atomic.Uint64
	check := func(op filetrace.Op) syscall.Errno {
		for _, crash := range disk.Crashes() {
			var mark uint64
			var err error
			if text, found := crash.Left[markFileName]; found {
				mark, err = decodeMark([]byte(text))
			}
			if err != nil || mark < reported.Load() {
				t.Errorf("%s before %q leaves the mark %d, error %v; want %d", crash.Cause, op, mark, err, reported.Load())
			}
		}
		disk.Apply(op)
		return 0
	}
	filetrace.Run(t, d.path, check, func() {
		for _, mark := range []uint64{8, 800, 80_000} {
			mustStore(t, d, mark)
			reported.Store(mark)
		}
	})
	check(filetrace.Op{Name: "the end"})
}

// Each I/O error is reported with its step, unless the operation can be done without.
func TestEveryIOErrorIsReported(t *testing.T) {
	var got []string
	for n := 0; ; n++ {
		parent := t.TempDir()
		path := filepath.Join(parent, "data")
		var err error
		op, failed := filetrace.Failing(t, parent, n, func() {
			var d *Dir
			if d, _, err = Open(path); err == nil {
				err = errors.Join(d.Store(8), d.Close())
			}
			if err == nil {
				err = cmp.Or(Check(path), Check(parent+"/new")) // only a directory that no node has used is probed
			}
		})
		if !failed {
			break
		}
		if err != nil && !errors.Is(err, syscall.EIO) {
			t.Errorf("%q fails: error %v", op, err)
		}
		name, _, _ := strings.Cut(op.String(), "-check-")
		step, _, _ := strings.Cut(strings.ReplaceAll(fmt.Sprint(err), parent+"/", ""), ":")
		got = append(got, name+": "+step)
		d, _ := mustOpen(t, path) // nothing is left locked, and a retry works
		mustStore(t, d, 8)
	}
	want := []string{
		"mkdir data: create data directory", "open .: create data directory", "sync .: create data directory",
		"open data/lock: open data directory", "lock data/lock: lock data/lock",
		"truncate data/lock: <nil>", "write data/lock: <nil>", // the PID is only informational
		"open data/token-mark: read token mark", "open data: open data directory",
		"open data/token-mark.new: store token mark", "write data/token-mark.new: store token mark",
		"truncate data/token-mark.new: store token mark", "sync data/token-mark.new: store token mark",
		"rename data/token-mark.new: <nil>", "rename data/token-mark.new: store token mark", // the first is the exchange
		"open data: store token mark", "sync data: store token mark",
		"open data/token-mark: read token mark", "read data/token-mark: read token mark", "read data/token-mark: read token mark",
		"mkdir .holdfast: cannot create new",
		"remove .holdfast: <nil>", "remove .holdfast: cannot create new", // first as a file
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A failed write does not count as stored, so the same mark is written again.
func TestStoreRepeatsAFailedWrite(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	filetrace.Failing(t, d.path, 0, func() {
		if d.Store(8) == nil {
			t.Error("Store ignores the error")
		}
	})
	mustStore(t, d, 8)
	if got := markAfterReopen(t, d); got != 8 {
		t.Errorf("the mark is %d", got)
	}
}
