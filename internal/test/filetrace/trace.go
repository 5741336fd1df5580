//go:build linux && (amd64 || arm64)

package filetrace

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Op is a file operation that is about to be performed.
type Op struct {
	Name string // open, lock, list, read, write, sync, truncate, allocate, mkdir, rename or remove
	Path string // relative to the traced directory; for rename, the old path
}

func (op Op) String() string { return op.Name + " " + op.Path }

// Run runs code, and calls before for each of its operations in dir, except read and list. If before
// returns an error number, the operation is not performed and fails with it. A sync is never performed:
// it only costs time, and Disk models its effect.
//
// before runs on the caller's goroutine while code waits. The race detector does not see that order,
// so variables that both use must be atomic.
func Run(t testing.TB, dir string, before func(Op) syscall.Errno, code func()) {
	t.Helper()
	trace(t, dir, callsWhere(func(name string) bool { return name != "read" && name != "list" }), before, code)
}

func trace(t testing.TB, dir string, calls []uint32, before func(Op) syscall.Errno, code func()) {
	t.Helper()
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		t.Fatal(err)
	}
	started, done := make(chan error), make(chan struct{})
	var l listener
	go func() {
		defer close(done)
		var err error
		l, err = listenToThisThread(calls)
		if started <- err; err == nil {
			defer unix.Fsync(endOfTrace)
			code()
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	defer func() {
		l.close() // if before has ended the test, the remaining operations fail
		<-done
	}()
	for ended := false; !ended; {
		call, err := l.receive()
		if err != nil {
			t.Fatal(err)
		}
		ended = call.number == unix.SYS_FSYNC && int32(call.args[0]) == endOfTrace
		var errno syscall.Errno
		op, inside := call.decode(dir)
		if inside {
			errno = before(op)
		}
		if err := l.respond(call, errno, inside && op.Name == "sync"); err != nil {
			t.Fatal(err)
		}
	}
}

// endOfTrace is an invalid file descriptor, whose sync tells Run that the code has returned.
const endOfTrace = -2

// Failing is like Run, with an I/O error in the nth operation of any kind, counted from 0. It returns
// that operation, or false if there are fewer.
func Failing(t testing.TB, dir string, n int, code func()) (failed Op, ok bool) {
	t.Helper()
	trace(t, dir, slices.Collect(maps.Keys(operations)), func(op Op) syscall.Errno {
		if n--; n != -1 {
			return 0
		}
		failed, ok = op, true
		return syscall.EIO
	}, code)
	return failed, ok
}

// WithoutSyncs runs code, whose syncs succeed at once and do nothing.
func WithoutSyncs(t testing.TB, code func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if _, err := filterThisThread(callsWhere(func(name string) bool { return name == "sync" }), unix.SECCOMP_RET_ERRNO, 0); err != nil {
			t.Error(err)
			return
		}
		code()
	}()
	<-done
}

func callsWhere(traced func(name string) bool) (calls []uint32) {
	for number, kind := range operations {
		if traced(kind.name) {
			calls = append(calls, number)
		}
	}
	return calls
}

// operations lists the traced system calls. The first argument of each is a file descriptor, a path,
// or both for a path that is relative to a directory.
var operations = map[uint32]struct {
	name           string
	hasFD, hasPath bool
}{
	unix.SYS_OPENAT:     {"open", true, true},
	unix.SYS_GETDENTS64: {"list", true, false},
	unix.SYS_READ:       {"read", true, false},
	unix.SYS_PREAD64:    {"read", true, false},
	unix.SYS_WRITE:      {"write", true, false},
	unix.SYS_PWRITE64:   {"write", true, false},
	unix.SYS_FSYNC:      {"sync", true, false},
	unix.SYS_FDATASYNC:  {"sync", true, false},
	unix.SYS_TRUNCATE:   {"truncate", false, true},
	unix.SYS_FTRUNCATE:  {"truncate", true, false},
	unix.SYS_FALLOCATE:  {"allocate", true, false},
	unix.SYS_FLOCK:      {"lock", true, false},
	unix.SYS_MKDIRAT:    {"mkdir", true, true},
	unix.SYS_RENAMEAT:   {"rename", true, true},
	unix.SYS_RENAMEAT2:  {"rename", true, true},
	unix.SYS_UNLINKAT:   {"remove", true, true},
}

// decode returns the operation, and whether it concerns dir or a file below it.
func (c *call) decode(dir string) (op Op, inside bool) {
	kind, args, path := operations[c.number], c.args[:], ""
	if kind.hasFD {
		path, _ = os.Readlink(fmt.Sprint("/proc/self/fd/", int32(args[0]))) // fails for the working directory
		args = args[1:]
	}
	if kind.hasPath {
		if name := stringAt(args[0]); filepath.IsAbs(name) {
			path = name
		} else {
			path = filepath.Join(path, name)
		}
	}
	relative, err := filepath.Rel(dir, path)
	return Op{kind.name, relative}, err == nil && !strings.HasPrefix(relative, "..")
}

// stringAt returns the C string at an address of this process.
func stringAt(address uint64) string {
	text := make([]byte, unix.PathMax)
	local := []unix.Iovec{{Base: &text[0], Len: unix.PathMax}}
	_, _ = unix.ProcessVMReadv(os.Getpid(), local, []unix.RemoteIovec{{Base: uintptr(address), Len: unix.PathMax}}, 0) // may end early, at an unmapped page
	text, _, _ = bytes.Cut(text, []byte{0})
	return string(text)
}
