package main

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"golang.org/x/sys/unix"
)

// testRunner returns a shell that stands for the test run which has started a test server.
func testRunner() *exec.Cmd {
	return exec.Command("sh", "-c", `"$0" test-server; exit`, harness.Holdfastd.Path())
}

// A forked worker can keep the server's input open. The orphan's new parent is not PID 1 under systemd --user or a CI agent.
// The test is not parallel, because it would adopt the orphans of other tests.
func TestTestServerEndsWithItsParentUnderASubreaper(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	defer unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
	runner := testRunner()
	runner.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s := controlTestServer(t, runner)
	s.Signal(syscall.SIGKILL)
	s.Wait() // for the server too, which shares the output
	var status unix.WaitStatus
	if _, err := unix.Wait4(-runner.Process.Pid, &status, 0, nil); err != nil || status.ExitStatus() != exitOK {
		t.Errorf("the server's exit code is %d: %v", status.ExitStatus(), err)
	}
}

// In a container, the test run is often PID 1.
func TestTestServerServesPID1(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t, "a PID namespace")
	runner := testRunner()
	runner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	s := controlTestServer(t, runner)
	c := harness.Dial(t, s.addr, "")
	c.MustAcquire("job", 500*time.Millisecond)
	c.Send(harness.Acquire("job", time.Minute)) // it waits through several checks of the parent
	c.ReadResponse()
	s.expect("op=queued&key=job", "queued=0")
}
