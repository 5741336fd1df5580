//go:build linux && (amd64 || arm64)

package store

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"holdfast/internal/quorum"
	"holdfast/internal/test/filetrace"
)

// Save reports an I/O error in any of its file operations, and the log can be opened afterwards.
func TestSaveReportsEveryIOError(t *testing.T) {
	goleak.VerifyNone(t, libraryLeaks...)
	f := &fixture{T: t, dir: t.TempDir()}
	f.reopen()
	filetrace.WithoutSyncs(t, func() {
		for i, p := range everyKindOfWrite() {
			before, states := f.image(), statesDuring(&f.model, p)
			for n := 0; p != nil && failSave(t, before, p, n, states); n++ {
			}
			if i == 0 {
				libraryLeaks = append(libraryLeaks, goleak.IgnoreCurrent())
			}
			f.must(f.perform(p))
		}
		f.close()
	})
}

// failSave saves p to a copy of a log, with an error in the nth file operation. It returns false if
// there are fewer.
func failSave(t *testing.T, log filetrace.Image, p *quorum.Persist, n int, states []string) bool {
	f := &fixture{T: t, dir: t.TempDir()}
	defer f.close()
	log.Restore(t, f.dir)
	_, err := f.open()
	f.must(err)
	op, failed := filetrace.Failing(t, f.dir, n, func() { err = f.store.Save(p) })
	// The library probes for raft/ before it creates it, and tries twice to put it in place.
	hasFallback := len(log) == 0 && op.Name != "write" && op.Name != "sync" && op.Name != "allocate"
	if (err != nil) != failed && !(failed && hasFallback) {
		t.Errorf("%q fails on the way to %s: error %v", op, states[len(states)-1], err)
	}
	if err != nil {
		f.abandon()
	} else {
		states = states[len(states)-1:]
	}
	if stored, err := f.open(); err != nil || !slices.Contains(states, describeStored(stored)) {
		t.Errorf("%q fails: read %s, error %v; want one of %q", op, describeStored(stored), err, states)
	}
	return failed
}

func (f *fixture) image() filetrace.Image {
	disk := filetrace.NewDisk(f.T, f.dir)
	defer disk.Close()
	return disk.Crashes()[0].Left
}

// abandon closes a store that has failed, and continues with a copy of its files, because the library
// may keep some of them locked.
func (f *fixture) abandon() {
	left := f.image()
	if f.store != nil {
		_ = f.store.Close()
	}
	f.store, f.dir = nil, f.TempDir()
	left.Restore(f.T, f.dir)
}

// tornLog returns a log of two segments whose last write has kept one of its two entries, and its state
// after the repair.
func tornLog(t *testing.T) (filetrace.Image, quorum.Stored) {
	f := newFixture(t)
	for _, size := range []int{9000, 10, 10} {
		f.appendEntry(size)
	}
	kept := quorum.Persist{Entries: singleEntry(4, 1, 10), State: f.model.State}
	f.must(f.store.Save(&quorum.Persist{Entries: append(singleEntry(4, 1, 10), singleEntry(5, 1, 2000)...), State: hardState(1, 4)}))
	f.model.Add(&kept)
	path, data, _ := f.closeAndReadLastSegment()
	clear(data[(bytes.Index(data, bytes.Repeat([]byte("x"), 2000))/sectorBytes+1)*sectorBytes:])
	f.must(os.WriteFile(path, data, 0o600))
	return f.image(), f.model
}

// An I/O error is reported as such. It makes a log look neither empty nor damaged, and the next attempt
// succeeds.
func TestOpenReportsEveryIOError(t *testing.T) {
	goleak.VerifyNone(t, libraryLeaks...)
	defer func() { libraryLeaks = append(libraryLeaks, goleak.IgnoreCurrent()) }()
	torn, model := tornLog(t)
	for n, failed := 0, true; failed; n++ {
		f := &fixture{T: t, dir: t.TempDir(), model: model}
		torn.Restore(t, f.dir)
		var op filetrace.Op
		var stored quorum.Stored
		var err error
		op, failed = filetrace.Failing(t, f.dir, n, func() { stored, err = f.open() })
		if f.checkIOError(op, failed && n >= existsOps, err); err == nil && describeStored(stored) != describeStored(model) {
			t.Errorf("%q fails: read %s", op, describeStored(stored))
		}
		filetrace.WithoutSyncs(t, func() { f.abandon(); f.reopen(); f.close() })
	}
}

func TestCheckReportsEveryIOError(t *testing.T) {
	torn, _ := tornLog(t)
	f := &fixture{T: t, dir: t.TempDir()}
	torn.Restore(t, f.dir)
	const probeOps = 2*existsOps + 1 // it also lists the segments and opens the last, to see if that is locked
	for n, failed := 0, true; failed; n++ {
		var op filetrace.Op
		var err error
		op, failed = filetrace.Failing(t, f.dir, n, func() { err = checkLog(f.dir, "n1") })
		f.checkIOError(op, failed && n >= probeOps, err)
	}
	if !maps.Equal(f.image(), torn) {
		t.Error("Check has changed the files")
	}
}

// existsOps is the number of operations with which Exists lists a directory.
const existsOps = 3

func (f *fixture) checkIOError(op filetrace.Op, wanted bool, err error) {
	f.Helper()
	if (err != nil) != wanted || wanted && (!errors.Is(err, syscall.EIO) || !strings.HasPrefix(err.Error(), "cannot open the Raft log in ")) {
		f.Errorf("%q fails: error %v; want one: %v", op, err, wanted)
	}
}

// A write costs one sync. Open syncs what a killed process may have left in the page cache, and writes
// nothing unless it repairs the log.
func TestSyncsAndWrites(t *testing.T) {
	f := newFixture(t)
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"an entry", func() { f.appendEntry(10) }, "write sync"},
		{"a vote", func() { f.save(quorum.Persist{State: hardState(2, 0)}) }, "write sync"},
		{"a commit index", func() { f.save(quorum.Persist{State: hardState(2, 1)}) }, "write sync"},
		{"a restart", f.reopen, "sync sync"},
	} {
		var got []string
		filetrace.Run(t, f.dir, func(op filetrace.Op) syscall.Errno {
			if filepath.Ext(op.Path) == ".wal" && (op.Name == "write" || op.Name == "sync") {
				got = append(got, op.Name)
			}
			return 0
		}, step.do)
		if strings.Join(got, " ") != step.want {
			t.Errorf("%s: %v; want %s", step.name, got, step.want)
		}
	}
}

func TestExists(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{
		syscall.ENOENT: false, syscall.ENOTDIR: false, syscall.EACCES: true, syscall.EIO: true, syscall.EMFILE: true,
	} {
		dir := t.TempDir()
		filetrace.Run(t, dir, func(filetrace.Op) syscall.Errno { return errno }, func() {
			if got := Exists(dir); got != want {
				t.Errorf("%v: %v", errno, got)
			}
		})
	}
	dir := t.TempDir()
	if err := os.Mkdir(Dir(dir), 0o700); err != nil || Exists(dir) {
		t.Errorf("an empty directory counts as a log, or %v", err)
	}
}
