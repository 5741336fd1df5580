package main

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"golang.org/x/sys/unix"
)

// When the descriptor limit is lowered under a running node, new clients are refused instead of left waiting.
func TestClientsAreRefusedWithoutDescriptors(t *testing.T) {
	t.Parallel()
	d := startProcess(t)
	pid, connected := d.process.Cmd.Process.Pid, harness.Dial(t, d.nativeAddr, "")
	var old unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &old); err != nil {
		t.Fatal(err)
	}
	setLimit := func(limit uint64) {
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: old.Max}, nil); err != nil {
			t.Fatal(err)
		}
	}
	for range 40 {
		harness.Dial(t, d.nativeAddr, "")
	}
	setLimit(32)
	for range 10 {
		for _, addr := range []string{d.nativeAddr, d.httpAddr} {
			c := harness.DialRaw(t, addr)
			c.Net.SetDeadline(time.Now().Add(5 * time.Second)) // before any idle timeout
			if !c.AwaitClose() {
				t.Fatalf("a client of %s hangs", addr)
			}
		}
	}
	connected.MustAcquire("during", time.Minute)
	setLimit(old.Cur)
	harness.Dial(t, d.nativeAddr, "").MustAcquire("after", time.Minute)
}

// A supervisor does not restart after exit code 2, which is also Go's default for a crash.
func TestCrashIsNotAUsageError(t *testing.T) {
	t.Parallel()
	d := startProcess(t)
	d.process.Signal(syscall.SIGSEGV)
	d.waitForExit(t)
	if status := d.process.Cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT || !strings.Contains(d.log.Text(), "goroutine ") {
		t.Errorf("%v, want SIGABRT and a stack trace", d.process.Cmd.ProcessState)
	}
}
