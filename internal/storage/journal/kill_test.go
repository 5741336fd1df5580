//go:build linux && (amd64 || arm64)

package journal

import (
	"errors"
	"syscall"
	"testing"

	"holdfast/internal/test/filetrace"
)

// writeAndCompact fills a journal in a real directory until its second file is in use.
func writeAndCompact(o *fakeOwner) {
	w := &writer{Log: o.log, owner: o}
	defer w.close()
	for i := range 24 {
		o.set(i%numStateKeys, i+1)
		o.log.Append(o.now, o.position, nil, make([]byte, 50))
		w.step()
	}
}

func TestCrashAtEveryFileOperation(t *testing.T) {
	dir := t.TempDir()
	o, disk := newFakeOwner(mustOpen(t, newOSDir(dir))), filetrace.NewDisk(t, dir)
	defer disk.Close()
	renames := 0
	checkCrashes := func(op any) {
		durable, _ := o.reports()
		for _, crash := range disk.Crashes() {
			m := newMemoryFS()
			for name, content := range crash.Left {
				m.files[name] = &memoryFile{fs: m, data: []byte(content)}
			}
			if _, at := replayState(t, mustOpen(t, m)); at.Less(durable) {
				t.Fatalf("%s before %q leaves %v, but %v was durable", crash.Cause, op, at, durable)
			}
		}
	}
	filetrace.Run(t, dir, func(op filetrace.Op) syscall.Errno {
		checkCrashes(op)
		if disk.Apply(op); op.Name == "rename" {
			renames++
		}
		return 0
	}, func() { writeAndCompact(o) })
	checkCrashes("the end")
	if durable, _ := o.reports(); renames < 2 || durable != o.position {
		t.Errorf("%d renames, and %v of %v is durable; want a compaction and everything", renames, durable, o.position)
	}
}

func TestRenameReportsEveryError(t *testing.T) {
	for n := 0; ; n++ {
		dir := t.TempDir()
		disk := newOSDir(dir)
		f, err := disk.Create(newJournalName)
		if err != nil {
			t.Fatal(err)
		}
		op, failed := filetrace.Failing(t, dir, n, func() { err = disk.Rename(newJournalName, journalName) })
		f.Close()
		if errors.Is(err, syscall.EIO) != failed {
			t.Errorf("%q fails: error %v", op, err)
		}
		if !failed {
			return
		}
	}
}
