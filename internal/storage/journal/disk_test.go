package journal

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Nothing is reported durable until the directory has been fsynced with the new file under its final name.
func TestDirectoryIsFsynced(t *testing.T) {
	defer func(real func(*os.File) error) { fsyncDir = real }(fsyncDir)
	for _, result := range []error{nil, syscall.EIO} {
		dir, synced := t.TempDir(), false
		fsyncDir = func(f *os.File) error {
			names, _ := f.Readdirnames(0)
			synced = slices.Equal(names, []string{journalName})
			return result
		}
		o := newFakeOwner(mustOpen(t, newOSDir(dir)))
		w := &writer{Log: o.log, owner: o}
		for w.step() {
		}
		w.close()
		if durable := !o.durable.IsZero(); !synced || durable != (result == nil) {
			t.Errorf("fsync returns %v: called after the rename %v, reported durable %v", result, synced, durable)
		}
	}
}

// With only a directory in its Config, the journal uses real files and the system's clocks, and leaves
// a small file alone.
func TestDefaults(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	o := newFakeOwner(l)
	w := &writer{Log: l, owner: o}
	for w.step() {
	}
	l.Append(o.now, o.position, nil, make([]byte, 10_000))
	if o.set(1, 1); w.step() {
		t.Error("a small file is compacted")
	}
	w.close()
	if l, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	if state, at := replayState(t, l); at != o.position || state[1] != 1 || l.Now() < o.now {
		t.Errorf("replayed %v at %v, time %d", state, at, l.Now())
	}
}

func TestSetAside(t *testing.T) {
	dir := t.TempDir()
	if found, err := SetAside(dir); found || err != nil {
		t.Errorf("without a journal: %v, %v", found, err)
	}
	old := filepath.Join(dir, oldJournalName)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, journalName), []byte("locks"), 0o600), os.Mkdir(old, 0o700)); err != nil {
		t.Fatal(err)
	}
	if found, err := SetAside(dir); found || err == nil {
		t.Errorf("with a directory in the way: %v, %v", found, err)
	}
	os.Remove(old)
	found, err := SetAside(dir)
	if text, _ := os.ReadFile(old); !found || err != nil || string(text) != "locks" {
		t.Errorf("with a journal: %v, %v, and %s has %q", found, err, oldJournalName, text)
	}
}

// A journal that has lost its name counts as a failed write, even while nothing is appended.
func TestDeletedJournalIsWrittenAgain(t *testing.T) {
	for name, remove := range map[string]func(dir, path string) error{
		"deleted":           func(_, path string) error { return os.Remove(path) },
		"deleted directory": func(dir, _ string) error { return os.RemoveAll(dir) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				o := newFakeOwner(mustOpen(t, newOSDir(dir)))
				stop, ended := startRun(t, o.log, o)
				defer func() { stop(); <-ended }()
				o.set(1, 7)
				time.Sleep(time.Minute)
				synctest.Wait()
				if _, failures := o.reports(); len(failures) != 0 {
					t.Fatalf("an intact journal: %v", failures)
				}
				if err := remove(dir, filepath.Join(dir, journalName)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Second)
				synctest.Wait()
				if name == "deleted directory" {
					if _, failures := o.reports(); len(failures) != 1 || !strings.Contains(failures[0].Error(), "the data directory "+dir+" was deleted") {
						t.Fatalf("reported %v", failures)
					}
					os.Mkdir(dir, 0o700)
					time.Sleep(2 * retryDelay)
					synctest.Wait()
				}
				if _, failures := o.reports(); len(failures) != 2 || failures[0] == nil || failures[1] != nil {
					t.Errorf("reported %v, want a failure and its end", failures)
				}
				if state, _ := replayState(t, mustOpen(t, newOSDir(dir))); state[1] != 7 {
					t.Errorf("the new journal has %v", state)
				}
			})
		})
	}
}

// A node that stops before the next check, or before the next attempt, must still leave a journal.
func TestJournalDeletedJustBeforeTheStop(t *testing.T) {
	for _, beforeStop := range []time.Duration{0, verifyInterval + retryDelay/2} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			o := newFakeOwner(mustOpen(t, newOSDir(dir)))
			stop, ended := startRun(t, o.log, o)
			o.set(1, 7)
			synctest.Wait()
			if err := os.Remove(filepath.Join(dir, journalName)); err != nil {
				t.Error(err)
			}
			time.Sleep(beforeStop)
			stop()
			<-ended
			if state, _ := replayState(t, mustOpen(t, newOSDir(dir))); state[1] != 7 {
				t.Errorf("stopped after %v: the journal has %v", beforeStop, state)
			}
		})
	}
}

// A disk that is mounted late brings the journal of an earlier run.
func TestForeignJournalIsNeverOverwritten(t *testing.T) {
	for name, before := range map[string]func(w *writer, dir string){
		"before the first file is written": func(*writer, string) {},
		"while the file is in use":         func(w *writer, _ string) { finishFile(w) },
		"while the state is replaced": func(w *writer, _ string) {
			finishFile(w)
			w.Invalidate()
		},
		"after the file was deleted": func(w *writer, dir string) {
			finishFile(w)
			os.Remove(filepath.Join(dir, journalName))
			time.Sleep(verifyInterval)
			w.step()
		},
	} {
		for _, hadJournal := range []bool{false, true} {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				if hadJournal {
					earlier := newFakeOwner(mustOpen(t, newOSDir(dir)))
					w := &writer{Log: earlier.log, owner: earlier}
					finishFile(w)
					w.close()
				}
				o := newFakeOwner(mustOpen(t, newOSDir(dir)))
				w := &writer{Log: o.log, owner: o}
				before(w, dir)
				path := filepath.Join(dir, journalName)
				if err := errors.Join(os.WriteFile(path+".1", []byte("other locks"), 0o600), os.Rename(path+".1", path)); err != nil {
					t.Fatal(err)
				}
				for range 3 {
					time.Sleep(retryDelay)
					finishFile(w)
				}
				w.close()
				if text, _ := os.ReadFile(path); string(text) != "other locks" || !w.foundForeignFile() {
					t.Errorf("%s: the file has %.20q, and the failure is %v", name, text, w.failure)
				}
				if files, _ := os.ReadDir(dir); len(files) != 1 {
					t.Errorf("%s: the directory has %v", name, files)
				}
			})
		}
	}
}

func finishFile(w *writer) {
	for w.step() {
	}
}

func TestLastNodeFlagIsThatOfTheLastEntry(t *testing.T) {
	dir := t.TempDir()
	want := false
	for _, step := range []struct {
		set      []bool
		graceful bool
	}{{nil, true}, {[]bool{true}, false}, {nil, true}, {nil, false}, {[]bool{false}, false}, {[]bool{false, true}, true}, {[]bool{false}, true}} {
		o := newFakeOwner(mustOpen(t, newOSDir(dir)))
		w := &writer{Log: o.log, owner: o}
		finishFile(w)
		for _, want = range step.set {
			o.log.SetLastNode(want)
			o.set(1, 7)
			w.step()
		}
		if step.graceful {
			w.close()
		} else {
			w.currentFile.file.Close()
		}
		if got := mustOpen(t, newOSDir(dir)).WasLastNode(); got != want {
			t.Fatalf("after %+v: %t", step, got)
		}
	}
}

// Unlike the flag of the last node, this one describes only the process that has set it.
func TestAwaitsStandbyFlagLastsForOneRestart(t *testing.T) {
	m := newMemoryFS()
	for _, c := range []struct {
		set  []bool
		want bool
	}{{[]bool{true}, true}, {nil, false}, {[]bool{true, false}, false}} {
		l := mustOpen(t, m)
		w := &writer{Log: l, owner: newFakeOwner(l)}
		l.SetLastNode(true)
		for _, awaits := range c.set {
			l.SetAwaitsStandby(awaits)
		}
		for w.step() {
		}
		w.close()
		if next := mustOpen(t, m); next.AwaitedStandby() != c.want || !next.WasLastNode() {
			t.Errorf("after %v: awaited a standby %v, was the last node %v", c.set, next.AwaitedStandby(), next.WasLastNode())
		}
	}
}
