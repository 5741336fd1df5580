package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// restoreMethods put data in the place of the file at path.
var restoreMethods = map[string]func(path string, data []byte) error{
	"in place": func(path string, data []byte) error { return os.WriteFile(path, data, 0o600) },
	"by a rename": func(path string, data []byte) error {
		return errors.Join(os.WriteFile(path+".1", data, 0o600), os.Rename(path+".1", path))
	},
}

// openLocked opens a journal whose directory stays locked. It gets no zeros, so a new file truncates
// the journal.
func openLocked(t *testing.T, dir string) *fakeOwner {
	t.Helper()
	disk := newOSDir(dir)
	disk.mayWriteZeros = func(int64) bool { return false }
	cfg := testConfig(disk)
	cfg.IsDirLocked = func() bool { return true }
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return newFakeOwner(l)
}

func expectKept(t *testing.T, dir string, want ...[]byte) {
	t.Helper()
	if names, _ := filepath.Glob(filepath.Join(dir, "journal.foreign-*")); len(names) != len(want) {
		t.Fatalf("kept %v, want %d files", names, len(want))
	}
	for i, data := range want {
		if got, err := os.ReadFile(filepath.Join(dir, fmt.Sprint("journal.foreign-", i+1))); !bytes.Equal(got, data) {
			t.Errorf("kept file %d has %d bytes, which are not the %d restored ones: %v", i+1, len(got), len(data), err)
		}
	}
}

func TestReplacedJournalIsKeptAndWrittenAgain(t *testing.T) {
	for method, restore := range restoreMethods {
		for situation, after := range map[string]func(*fakeOwner){
			"idle":    func(*fakeOwner) { time.Sleep(verifyInterval) },
			"busy":    func(o *fakeOwner) { o.set(2, 2); time.Sleep(verifyInterval) },
			"stopped": nil,
		} {
			t.Run(method+", "+situation, func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) {
					o := openLocked(t, dir)
					stop, ended := startRun(t, o.log, o)
					defer func() { stop(); <-ended }()
					var backups [][]byte
					for value := 1; value <= 2; value++ {
						synctest.Wait()
						backups = append(backups, readJournal(t, dir))
						o.set(1, value)
						synctest.Wait()
						if err := restore(filepath.Join(dir, journalName), backups[value-1]); err != nil {
							t.Fatal(err)
						}
						switch {
						case after != nil:
							after(o)
						case value == 1:
							time.Sleep(verifyInterval)
						default:
							stop()
						}
						synctest.Wait()
						if state, at := replayState(t, mustOpen(t, newOSDir(dir))); state[1] != value || at != o.position {
							t.Fatalf("after restore %d the journal has %v at %v, want %v", value, state, at, o.position)
						}
					}
					expectKept(t, dir, backups...)
				})
			})
		}
	}
}

// No write or check of an open file reveals these.
func TestJournalReplacedJustBeforeANewFile(t *testing.T) {
	foreign := bytes.Repeat([]byte("other locks "), 1000) // longer than the journal, so a truncation shows
	for method, restore := range restoreMethods {
		for situation, before := range map[string]func(*writer){
			"the first":                 func(*writer) {},
			"that of a replaced state":  func(w *writer) { finishFile(w); w.Invalidate(); w.flushCurrent() },
			"that of a compaction":      func(w *writer) { finishFile(w); w.currentFile.writtenBytes += 1 << 30 },
			"one that is being written": func(w *writer) { w.step() },
		} {
			t.Run(method+", "+situation, func(t *testing.T) {
				dir := t.TempDir()
				earlier := openLocked(t, dir)
				w := &writer{Log: earlier.log, owner: earlier}
				finishFile(w)
				w.close()
				o := openLocked(t, dir)
				o.set(1, 7)
				w = &writer{Log: o.log, owner: o}
				defer w.close()
				before(w)
				if err := restore(filepath.Join(dir, journalName), foreign); err != nil {
					t.Fatal(err)
				}
				finishFile(w)
				expectKept(t, dir, foreign)
				if state, _ := replayState(t, mustOpen(t, newOSDir(dir))); state[1] != 7 {
					t.Errorf("the journal has %v", state)
				}
			})
		}
	}
}

func TestOwnJournalIsNeverKept(t *testing.T) {
	dir := t.TempDir()
	for range 3 {
		o := openLocked(t, dir)
		w := &writer{Log: o.log, owner: o}
		finishFile(w)
		o.set(1, 7)
		w.step()
		w.Invalidate()
		finishFile(w)
		w.close()
	}
	expectKept(t, dir)
}

func TestForeignJournalIsLeftAloneOnceTheDirectoryIsNotLocked(t *testing.T) {
	dir, foreign := t.TempDir(), []byte("the real journal")
	o := openLocked(t, dir)
	w := &writer{Log: o.log, owner: o}
	defer w.close()
	finishFile(w)
	o.log.cfg.Disk.(*osDir).isLocked = func() bool { return false }
	if err := restoreMethods["by a rename"](filepath.Join(dir, journalName), foreign); err != nil {
		t.Fatal(err)
	}
	w.verifiedAt = time.Time{}
	finishFile(w)
	if !w.foundForeignFile() || !bytes.Equal(readJournal(t, dir), foreign) {
		t.Errorf("the foreign journal was not left alone: the writer's error is %v", w.failure)
	}
	expectKept(t, dir)
}
