//go:build unix

package main

import (
	"bufio"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// daemonScript starts a process that outlives the command, as gpg does, and prints its PID.
const daemonScript = `sleep 100 >/dev/null 2>&1 & echo $!; `

func TestReleaseOnExit(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--release-on-exit"}, shellArgs(daemonScript+"exit 9")...)...)
	pid, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	if o := p.wantExit(9); o.stderr != "" {
		t.Errorf("%+v", o)
	}
	s.wantFree("job")
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Errorf("the daemon was ended: %v", err)
	}

	s.startRun("job", "--release-on-exit", "--hold-at-least", "1m", "--", "true").wantExit(0)
	s.wantHeld("job")
}

// The shell exits on SIGTERM immediately, but its child ignores it and has to be killed.
func TestReleaseOnExitWaitsForTerminatingJob(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--release-on-exit", "--kill-after", "200ms"},
		shellArgs(`sh -c 'trap "" TERM; echo ready; exec sleep 100'; true`)...)...)
	p.wantLine("ready")
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	p.wantExit(exitLost)
	wantEOF(t, p.stdout)
}

func TestReleaseOnExitWaitsForAnInterruptedJob(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--release-on-exit", "--kill-after", "1h", "-q"},
		shellArgs(`trap 'exit 1' TERM; sh -c 'echo ready; exec sleep 100' & wait`)...)...)
	p.wantLine("ready")
	p.signal(unix.SIGTERM)
	p.awaitStderr() // the warning about leftover processes
	s.wantHeld("job")
	p.signal(unix.SIGTERM)
	p.wantExit(1)
	wantEOF(t, p.stdout)
}

func TestReleaseOnExitWaitsForAJobThatYields(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--release-on-exit", "--on-contended", "term", "--kill-after", "1h"},
		shellArgs(`trap 'exit 1' TERM; sh -c 'echo ready; exec sleep 100' & wait`)...)...)
	p.wantLine("ready")
	next := s.startRun("job", "--wait", "1m", "--", "true")
	for !strings.Contains(p.stderr.String(), "left behind") {
		p.awaitStderr()
	}
	s.wantHeld("job")
	p.signal(unix.SIGTERM)
	p.wantExit(1)
	wantEOF(t, p.stdout)
	next.wantExit(0)
}

// The daemon's cleanup outlasts --kill-after: it must get no SIGKILL, and must keep the lock.
func TestReleaseOnExitEndsTheDaemonOfAJobThatYields(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const daemon = `trap 'trap "echo done; exit" USR1; echo $$' TERM; echo ready; while :; do sleep 0.05; done`
	p := s.startRun("job", "--release-on-exit", "--on-contended", "term", "--kill-after", "10ms",
		"--", "/bin/sh", "-c", `trap 'exit 3' TERM; sh -c "$0" & wait`, daemon)
	p.wantLine("ready")
	next := s.startRun("job", "--wait", "1m", "--", "true")
	pid, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(p.stderr.String(), "the lock is kept") {
		p.awaitStderr()
	}
	s.awaitWaiters("job", 1)
	if err := unix.Kill(pid, unix.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	p.wantLine("done")
	p.wantExit(3)
	next.wantExit(0)
}

func TestSecondSignalReachesACleanupProcess(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", shellArgs(`sh -c 'trap "sh -c \"echo cleanup; exec sleep 100\"; exit" TERM; echo ready; while :; do sleep 0.05; done'; true`)...)
	p.wantLine("ready")
	p.signal(unix.SIGTERM)
	p.wantLine("cleanup")
	p.signal(unix.SIGTERM)
	p.wantExit(143)
}

func TestReleaseOnExitEndsTheWorkersOfAKilledCommand(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const worker = `trap 'echo term' TERM; echo $PPID; while :; do sleep 0.05; done`
	p := s.startRun("job", "--release-on-exit", "-q", "--kill-after", "3s", "--", "/bin/sh", "-c", `trap 'echo listed' USR1; /bin/sh -c "$0" & while :; do wait; done`, worker)
	script, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	p.signal(unix.SIGUSR1) // where run polls, it lists the job before it forwards a signal
	p.wantLine("listed")
	unix.Kill(script, unix.SIGKILL)
	p.wantLine("term")
	s.wantHeld("job")
	if o := p.wantExit(exitSignalBase + int(unix.SIGKILL)); !strings.Contains(o.stderr, "because a signal has killed the command") {
		t.Errorf("%+v", o)
	}
	wantEOF(t, p.stdout)
	s.wantFree("job")
}

func TestMaxHold(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ flags, script, stdout string }{
		"SIGTERM":            {"", `trap 'echo term; exit' TERM; sleep 100 & wait`, "term\n"},
		"--on-lost kill":     {"--on-lost kill", `trap 'echo term; exit' TERM; sleep 100 & wait`, "term\n"},
		"SIGKILL":            {"--on-lost ignore --kill-after 50ms", `trap '' TERM; sleep 100`, ""},
		"a slow shutdown":    {"--lease 3s --on-lost kill --kill-after 1h", `trap 'sleep 3; echo done' TERM; sleep 100 & wait`, "done\n"},
		"the flags for cron": {"--hold-at-least 1s --release-on-exit", "sleep 100", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			o := s.startRun("job", append(strings.Fields("-q --max-hold 1s "+c.flags), shellArgs(c.script)...)...).wantExit(exitMaxHold)
			if o.stdout != c.stdout || !strings.Contains(o.stderr, "--max-hold") {
				t.Errorf("%+v", o)
			}
			s.wantFree("job")
		})
	}
}

func TestMaxHoldKeepsOtherExitCodes(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.startRun("job", "--max-hold", "1h", "--", "false").wantExit(1)
	s.startRun("job", "--max-hold", "-1s", "--", "true").wantExit(exitFailure)
	s.startRun("job", "--max-hold", "1m", "--hold-at-least", "2m", "--", "true").wantExit(exitFailure)

	p := s.startRun("job", append(strings.Fields("--max-hold 1s --on-lost kill --kill-after 1h"),
		shellArgs(`trap 'echo term' TERM; while :; do sleep 100 & wait; done`)...)...)
	p.wantLine("term")
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	p.wantExit(exitLost)
}

// The exit code depends on what kills the job: the lease deadline, or --kill-after.
func TestServerVanishesAfterMaxHold(t *testing.T) {
	t.Parallel()
	for flags, code := range map[string]int{
		"--lease 3s":                                  exitLost,
		"--lease 3s --on-lost kill":                   exitLost,
		"--lease 1m --kill-after 1s":                  exitMaxHold,
		"--lease 3s --on-lost ignore --kill-after 4s": exitMaxHold,
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startRun("job", append(strings.Fields("--max-hold 1s "+flags),
				shellArgs(`trap 'echo term' TERM; while :; do sleep 100 & wait; done`)...)...)
			p.wantLine("term")
			s.process.Kill()
			p.wantExit(code)
		})
	}
}

// wantEOF checks that no process has the job's stdout open any more.
func wantEOF(t *testing.T, stdout *bufio.Scanner) {
	t.Helper()
	if stdout.Scan() || stdout.Err() != nil {
		t.Errorf("the job goes on: %v", stdout.Err())
	}
}

func TestShortKillAfterKeepsTheDefaultLease(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_DEFAULT_LEASE=12s")
	s.startScript("job --kill-after 1s", waitForever).wantLine("ready")
	s.awaitOutput("connected and extending", "show", "job")
	if left := float64(s.holderOf("job").Lease); left < 5 { // 4 s would be enough for --kill-after
		t.Errorf("%v s are left after an extension", left)
	}
}
