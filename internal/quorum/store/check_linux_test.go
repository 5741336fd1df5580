package store

import (
	"syscall"
	"testing"
)

// A write lock needs a writable descriptor, and would keep a starting node from opening its log.
func TestCheckOpensNothingForWriting(t *testing.T) {
	f := newFixture(t)
	f.close()
	events, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	f.must(err)
	defer syscall.Close(events)
	dir := t.TempDir() // a copy, so that only Check causes events
	f.image().Restore(t, dir)
	_, err = syscall.InotifyAddWatch(events, Dir(dir), syscall.IN_CLOSE_WRITE)
	f.must(err)
	f.must(checkLog(dir, "n1"))
	if n, _ := syscall.Read(events, make([]byte, 4096)); n > 0 {
		t.Error("Check opened a file for writing")
	}
}
