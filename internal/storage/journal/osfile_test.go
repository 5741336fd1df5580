package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// startOnDisk returns a writer that has finished its first file, with zeros on any file system.
func startOnDisk(t *testing.T, dir string) (*writer, *fakeOwner) {
	disk := newOSDir(dir)
	disk.mayWriteZeros = func(int64) bool { return true }
	o := newFakeOwner(mustOpen(t, disk))
	o.log.cfg.minGrowthBytes = 1 << 30
	w := &writer{Log: o.log, owner: o}
	finishFile(w)
	return w, o
}

func readJournal(t *testing.T, dir string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, journalName))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestSmallWritesRarelyChangeTheSize(t *testing.T) {
	dir := t.TempDir()
	w, o := startOnDisk(t, dir)
	var sizes []int
	for i := range 100 {
		o.log.Append(o.now, o.position, nil, bytes.Repeat([]byte("x"), 3000))
		o.set(1, i)
		w.step()
		sizes = slices.Compact(append(sizes, len(readJournal(t, dir))))
	}
	if !slices.Equal(sizes, []int{zeroStepBytes, 2 * zeroStepBytes}) {
		t.Errorf("the file had the sizes %v", sizes)
	}
	l, logged, err := openJournalBytes(readJournal(t, dir))
	if err != nil || logged != "" {
		t.Fatalf("after a kill: error %v, logged %q", err, logged)
	}
	if state, at := replayState(t, l); at != o.position || state[1] != 99 {
		t.Errorf("after a kill: %v at %v", state, at)
	}
	w.close()
	if size := len(readJournal(t, dir)); int64(size) != w.currentFile.writtenBytes {
		t.Errorf("the closed file has %d bytes, and its records %d", size, w.currentFile.writtenBytes)
	}
}

// Large writes pass the zeros and get none. Later zeros must not land on them.
func TestLargeWritesGetNoZeros(t *testing.T) {
	dir := t.TempDir()
	w, o := startOnDisk(t, dir)
	defer w.close()
	o.log.Append(o.now, o.position, nil, bytes.Repeat([]byte("x"), zeroStepBytes+1000))
	w.step()
	if size := len(readJournal(t, dir)); int64(size) != w.currentFile.writtenBytes {
		t.Errorf("the file has %d bytes, and its records %d", size, w.currentFile.writtenBytes)
	}
	o.set(1, 7)
	w.step()
	if state, _ := replayState(t, mustOpen(t, newOSDir(dir))); state[1] != 7 || len(readJournal(t, dir)) != 2*zeroStepBytes {
		t.Errorf("after a small write the file has %v in %d bytes", state, len(readJournal(t, dir)))
	}
}

func TestZerosLeaveRoomForACompaction(t *testing.T) {
	for _, c := range []struct {
		file, free int64
		want       bool
	}{{zeroStepBytes, 1 << 20, false}, {zeroStepBytes, 16 << 20, true}, {100 << 20, 204 << 20, false}, {100 << 20, 216 << 20, true}} {
		if got := hasRoomForZeros(c.file, c.free); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
	dir := t.TempDir()
	w, o := startOnDisk(t, dir)
	defer w.close()
	w.cfg.Disk.(*osDir).mayWriteZeros = func(int64) bool { return false }
	for w.currentFile.writtenBytes < zeroStepBytes {
		o.log.Append(o.now, o.position, nil, make([]byte, 7000))
		w.step()
	}
	if size := len(readJournal(t, dir)); int64(size) != w.currentFile.writtenBytes {
		t.Errorf("without room the file has %d bytes, and its records %d", size, w.currentFile.writtenBytes)
	}
}

// A backup that is copied over the journal keeps its inode, and may have the same size.
func TestJournalOverwrittenInPlace(t *testing.T) {
	for name, next := range map[string]func(*writer, *fakeOwner){
		"idle":    func(w *writer, _ *fakeOwner) { time.Sleep(verifyInterval); w.step() },
		"busy":    func(w *writer, o *fakeOwner) { o.set(1, 9); w.step() },
		"stopped": func(w *writer, _ *fakeOwner) {},
	} {
		for _, size := range []int{zeroStepBytes, 0} {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				w, o := startOnDisk(t, dir)
				w.step()
				backup := readJournal(t, dir)[:size]
				o.set(1, 7)
				w.step()
				durable := o.durable
				if err := os.WriteFile(filepath.Join(dir, journalName), backup, 0o600); err != nil {
					t.Fatal(err)
				}
				next(w, o)
				w.close()
				if isLeft := bytes.Equal(readJournal(t, dir), backup); !isLeft || o.durable != durable || w.foundForeignFile() != (name != "stopped") {
					t.Errorf("%s, %d bytes: left as it is %t, durable %v, failure %v", name, size, isLeft, o.durable, w.failure)
				}
			})
		}
	}
}

// The copy comes between a check and its write, so that the last record is intact.
func TestJournalOverwrittenDuringAWrite(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w, o := startOnDisk(t, dir)
		defer w.close()
		backupEnd := w.currentFile.writtenBytes
		o.set(1, 7)
		w.step()
		lastStart := w.currentFile.writtenBytes
		o.set(1, 8)
		w.step()
		data := readJournal(t, dir)
		clear(data[backupEnd:lastStart])
		if err := os.WriteFile(filepath.Join(dir, journalName), data, 0o600); err != nil {
			t.Fatal(err)
		}
		o.set(1, 9)
		if w.step(); !w.foundForeignFile() {
			t.Errorf("the failure is %v", w.failure)
		}
	})
}

// A compaction that was abandoned must not draw the idle check away from the journal.
func TestJournalOverwrittenAfterAnAbandonedCompaction(t *testing.T) {
	dir := t.TempDir()
	w, o := startOnDisk(t, dir)
	defer w.close()
	o.set(1, 7)
	w.step()
	abandoned, err := w.cfg.Disk.Create(newJournalName)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(abandoned.Close(), os.WriteFile(filepath.Join(dir, journalName), zeros[:], 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := w.cfg.Disk.Verify(journalName); !errors.Is(err, ErrForeign) {
		t.Errorf("Verify returned %v", err)
	}
}

func TestZerosDependOnTheRealFreeSpace(t *testing.T) {
	dir := t.TempDir()
	if free := freeBytes(dir); overwritesInPlace(dir) && newOSDir(dir).mayWriteZeros(free) {
		t.Errorf("a file may get zeros until it fills all %d free bytes", free)
	}
}

// When space has become short, the zeros count as free, and a new file gets their space.
func TestZerosAreGivenBackForANewFile(t *testing.T) {
	for _, restart := range []bool{false, true} {
		dir := t.TempDir()
		w, o := startOnDisk(t, dir)
		defer w.currentFile.file.Close()
		o.set(1, 7)
		w.step()
		disk := w.cfg.Disk.(*osDir)
		if restart {
			disk = newOSDir(dir)
			mustOpen(t, disk)
		}
		if got, want := disk.zeroBytes(), zeroStepBytes-w.currentFile.writtenBytes; got != want {
			t.Errorf("restart %t: %d bytes of zeros, want %d", restart, got, want)
		}
		disk.mayWriteZeros = func(int64) bool { return false }
		f, err := disk.Create(newJournalName)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		if size := len(readJournal(t, dir)); int64(size) != w.currentFile.writtenBytes {
			t.Errorf("restart %t: the file has %d bytes, and its records %d", restart, size, w.currentFile.writtenBytes)
		}
	}
}

// A journal that this process has neither read nor written may hold locks.
func TestNewFileLeavesAForeignJournalWhole(t *testing.T) {
	dir := t.TempDir()
	disk := newOSDir(dir)
	disk.mayWriteZeros = func(int64) bool { return false }
	mustOpen(t, disk)
	const foreign = "another node's records"
	if err := os.WriteFile(filepath.Join(dir, journalName), []byte(foreign), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.Create(newJournalName); !errors.Is(err, ErrForeign) {
		t.Errorf("Create returned %v", err)
	}
	if got := string(readJournal(t, dir)); got != foreign {
		t.Errorf("the journal has %q, want %q", got, foreign)
	}
}
