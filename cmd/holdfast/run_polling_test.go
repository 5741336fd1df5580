//go:build darwin || (linux && maclogic)

package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func init() { tracksByPolling = true }

func TestRunSaysThatItPolls(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for flag, want := range map[string]string{"--try": pollingNotice, "-q": ""} {
		if o := s.startCLI(`exec "$@" 2>&1`, "run", "job", flag, "--", "true").wantExit(0); o.stdout != want {
			t.Errorf("%s: %q; want %q", flag, o.stdout, want)
		}
	}
}

// The daemon is a server, because macOS hides the environment of its own programs.
func TestDaemonKeepsTheLock(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	ready := filepath.Join(t.TempDir(), "log")
	p := s.startRun("job", "--", "/bin/sh", "-c",
		`("$0" --native-addr 127.0.0.1:0 --http-addr 127.0.0.1:0 >"$1" 2>&1 & echo $!); until [ -s "$1" ]; do sleep 0.01; done; exit 9`, holdfastd.Path(), ready)
	pid, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Kill(pid, unix.SIGKILL)
	for !strings.Contains(p.stderr.String(), fmt.Sprintf("(pid %d): the lock is kept", pid)) {
		p.awaitStderr()
	}
	s.wantHeld("job")
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Errorf("the daemon was ended: %v", err)
	}
	p.wantExit(9)
	s.wantFree("job")
}

// The worker has no marker and outlives its shell. The bystander shares run's process group.
func TestStoppedJobKeepsTheLockForItsWorker(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const worker = `trap 'echo $$' TERM; echo ready; while :; do sleep 0.05; done`
	p := s.startCLI(`(trap 'echo bystander' TERM; while kill -0 $$; do sleep 0.05; done) 2>/dev/null & exec "$@"`,
		"run", "job", "--", "/bin/sh", "-c", `env -i /bin/sh -c "$0"; true`, worker)
	p.wantLine("ready")
	p.signal(unix.SIGTERM)
	pid, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(p.stderr.String(), "the lock is kept") {
		p.awaitStderr()
	}
	s.wantHeld("job")
	unix.Kill(pid, unix.SIGKILL)
	if o := p.wantExit(143); o.stdout != "" {
		t.Errorf("further signals: %+v", o)
	}
	s.wantFree("job")
}

func TestCleanupOfAStoppedJobGetsNoSecondSignal(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const worker = `trap 'sleep 1 && echo cleaned; exit' TERM; echo ready; while :; do sleep 0.05; done`
	p := s.startRun("job", "--kill-after", "10ms", "--", "/bin/sh", "-c", `/bin/sh -c "$0"; true`, worker)
	p.wantLine("ready")
	p.signal(unix.SIGTERM)
	p.wantLine("cleaned")
	p.wantExit(143)
}

// A script that is killed can no longer wait for its worker.
func TestWorkerOfAKilledCommandKeepsTheLock(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const worker = `echo $$ $PPID; while :; do sleep 0.05; done`
	p := s.startRun("job", "--", "/bin/sh", "-c", `trap 'echo listed' USR1; /bin/sh -c "$0" & while :; do wait; done`, worker)
	var workerPID, scriptPID int
	fmt.Sscan(p.nextLine(), &workerPID, &scriptPID)
	p.signal(unix.SIGUSR1) // run lists the job before it forwards a signal
	p.wantLine("listed")
	unix.Kill(scriptPID, unix.SIGKILL)
	for !strings.Contains(p.stderr.String(), "the lock is kept") {
		p.awaitStderr()
	}
	s.wantHeld("job")
	unix.Kill(workerPID, unix.SIGKILL)
	p.wantExit(exitSignalBase + int(unix.SIGKILL))
	s.wantFree("job")
}
