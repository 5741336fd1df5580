//go:build linux && !maclogic

package child

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

func TestMain(m *testing.M) {
	RunGuardian()
	runParent()
	runLargeJob()
	harness.RestoreChildSignals()
	goleak.VerifyTestMain(m)
}

// testTimeout limits every wait in these tests, none of which should take even a second.
const testTimeout = 20 * time.Second

// runningScript is a running shell script that reports to the test through a FIFO.
type runningScript struct {
	Process
	t    *testing.T
	fifo *bufio.Scanner
}

// startScript runs text in a shell. The test can read the lines that it writes to fd 9.
func startScript(t *testing.T, text string) *runningScript {
	t.Helper()
	return startScriptWith(t, text, Start)
}

func startScriptWith(t *testing.T, text string, start func(*Command, Deadline) (Process, error)) *runningScript {
	t.Helper()
	name := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	// O_RDWR, so that neither side blocks in open.
	fifo, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { fifo.Close() })
	if err := fifo.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	p, err := start(&Command{
		Path: "/bin/sh", Args: []string{"sh", "-c", "exec 9>" + name + "\n" + text}, Env: os.Environ(),
	}, Deadline{})
	if err != nil {
		t.Fatal(err)
	}
	s := &runningScript{p, t, bufio.NewScanner(fifo)}
	t.Cleanup(func() { // needed only after a failed test
		p.SignalAll(unix.SIGKILL)
		<-p.Gone()
	})
	return s
}

func (s *runningScript) readLine() string {
	s.t.Helper()
	if !s.fifo.Scan() {
		s.t.Fatalf("no word from the script: %v", s.fifo.Err())
	}
	return s.fifo.Text()
}

func (s *runningScript) readPID() int {
	s.t.Helper()
	pid, err := strconv.Atoi(s.readLine())
	if err != nil {
		s.t.Fatal(err)
	}
	return pid
}

func (s *runningScript) awaitStatus() Status {
	s.t.Helper()
	select {
	case status := <-s.Exited():
		return status
	case <-time.After(testTimeout):
		s.t.Fatal("the command goes on")
	}
	return Status{}
}

func (s *runningScript) wantGone() {
	s.t.Helper()
	select {
	case <-s.Gone():
	case <-time.After(testTimeout):
		s.t.Fatalf("%v still run", s.Children())
	}
}

func (s *runningScript) wantNotGone() {
	s.t.Helper()
	select {
	case <-s.Gone():
		s.t.Fatal("gone while a process still runs")
	default:
	}
}

func TestExitStatus(t *testing.T) {
	for text, want := range map[string]Status{
		"exit 0":        {},
		"exit 7":        {Code: 7},
		"kill -KILL $$": {Signal: syscall.SIGKILL},
	} {
		s := startScript(t, text)
		if got := s.awaitStatus(); got != want {
			t.Errorf("%s: %+v; want %+v", text, got, want)
		}
		s.wantGone()
	}
}

func TestSignalReachesTheCommandOnce(t *testing.T) {
	s := startScript(t, `trap 'echo usr1 >&9' USR1; trap 'echo term >&9; exit 3' TERM; echo ready >&9; while :; do sleep 1000 & wait; kill $!; done`)
	s.readLine()
	for range 3 {
		if err := s.Signal(unix.SIGUSR1); err != nil {
			t.Fatal(err)
		}
		if got := s.readLine(); got != "usr1" {
			t.Fatalf("the command says %q", got)
		}
	}
	s.Signal(unix.SIGTERM)
	if got := s.readLine(); got != "term" {
		t.Errorf("the command says %q", got)
	}
	if got := s.awaitStatus(); got.Code != 3 {
		t.Errorf("status %+v", got)
	}
	s.SignalAll(unix.SIGKILL) // a sleep that was just forked still has the shell's handler for SIGTERM
	s.wantGone()
	if err := s.Signal(unix.SIGTERM); err != nil {
		t.Errorf("a signal after the end: %v", err)
	}
}

// A process that outlives the command is waited for, and can be terminated.
func TestOrphanIsWaitedFor(t *testing.T) {
	s := startScript(t, `sleep 1000 & echo $! >&9; exit 4`)
	pid := s.readPID()
	if got := s.awaitStatus(); got.Code != 4 {
		t.Errorf("status %+v", got)
	}
	s.wantNotGone()
	if got := s.Children(); !slices.Equal(got, []int{pid}) {
		t.Errorf("children %v; want %d", got, pid)
	}
	s.SignalAll(unix.SIGTERM)
	s.wantGone()
}

func TestSignalAllReachesAllDescendants(t *testing.T) {
	for name, text := range map[string]string{
		"child":            `sleep 1000 & echo $! >&9; wait`,
		"grandchild":       `sh -c 'sleep 1000 & echo $! >&9; wait' & wait`,
		"own session":      `setsid sh -c 'echo $$ >&9; exec sleep 1000' & wait`,
		"stopped":          `sh -c 'echo $$ >&9; kill -STOP $$; sleep 1000' & wait`,
		"double fork away": `(setsid sh -c 'echo $$ >&9; exec sleep 1000' &) ; sleep 1000`,
	} {
		t.Run(name, func(t *testing.T) {
			s := startScript(t, text)
			pid := s.readPID()
			s.SignalAll(unix.SIGTERM)
			s.wantGone()
			if got := s.awaitStatus(); got.Signal != unix.SIGTERM {
				t.Errorf("status %+v", got)
			}
			if err := unix.Kill(pid, 0); !errors.Is(err, unix.ESRCH) {
				t.Errorf("process %d after the end: %v", pid, err)
			}
		})
	}
}

func TestKillAfterTerm(t *testing.T) {
	s := startScript(t, `trap '' TERM; sleep 1000 & echo $! >&9; wait`)
	s.readLine()
	s.SignalAll(unix.SIGTERM) // ignored by both the shell and its child
	s.wantNotGone()
	s.SignalAll(unix.SIGKILL)
	s.wantGone()
}

func TestDeadlineReachesTheGuardian(t *testing.T) {
	s := startScript(t, `trap '' TERM; sleep 1000 & echo $! >&9; wait`)
	s.readLine()
	term := time.Now().Add(50 * time.Millisecond)
	s.SetDeadline(Deadline{Term: term})
	s.wantGone()
	if early := time.Until(term); early > 0 {
		t.Errorf("the command was ended %v early", early)
	}
	if len(s.Overdue()) != 2 || <-s.Overdue() != unix.SIGTERM || <-s.Overdue() != unix.SIGKILL {
		t.Error("SIGTERM and SIGKILL were not reported")
	}
}

func TestFindAndStartErrors(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, c := range map[string]struct {
		path string
		want error
	}{
		"missing in PATH":     {"no-such-command-anywhere", ErrNotFound},
		"missing file":        {filepath.Join(dir, "none"), ErrNotFound},
		"below a file":        {filepath.Join(write("plain", "", 0o755), "x"), ErrNotFound},
		"directory":           {dir, ErrNotExecutable},
		"not executable":      {write("text", "#!/bin/sh\n", 0o644), ErrNotExecutable},
		"no interpreter line": {write("garbage", "\x00\x01", 0o755), ErrNotExecutable},
		"missing interpreter": {write("script", "#!/no/such/shell\n", 0o755), ErrNotExecutable},
	} {
		path, err := Find(c.path)
		if err == nil {
			_, err = Start(&Command{Path: path, Args: []string{path}}, Deadline{})
		}
		var start *StartError
		if !errors.As(err, &start) || !errors.Is(err, c.want) || !strings.HasPrefix(err.Error(), c.path+": "+c.want.Error()) {
			t.Errorf("%s: error %v; want %v", name, err, c.want)
		}
	}
}

func TestStatusHasHandler(t *testing.T) {
	for status, want := range map[string]bool{
		"Name:\tsh\nSigIgn:\t0000000000000200\nSigCgt:\t0000000000000002\nCapInh:\t0\n": false,
		"Name:\tsh\nSigIgn:\t0000000000000000\nSigCgt:\t0000000000000202\nCapInh:\t0\n": true,
		"Name:\tsh\n": true, // no SigCgt field
	} {
		if got := statusHasHandler([]byte(status), unix.SIGUSR1); got != want {
			t.Errorf("%q: %v; want %v", status, got, want)
		}
	}
}

func TestProcessesWithParent(t *testing.T) {
	s := startScript(t, `echo $PPID >&9; sleep 1000 & wait`)
	if pid := s.readPID(); !slices.Contains(processesWithParent(os.Getpid()), pid) {
		t.Errorf("the child %d is not among the children of %d", pid, os.Getpid())
	}
	s.SignalAll(unix.SIGTERM)
	s.wantGone()
}

func TestOverdueCommandIsNotStarted(t *testing.T) {
	past := time.Now().Add(-time.Millisecond)
	for name, start := range map[string]func(*Command, Deadline) (Process, error){"guardian": Start, "no guardian": startWithoutGuardian} {
		for _, d := range []Deadline{{Term: past}, {Kill: past}} {
			p, err := start(&Command{Path: "/bin/sh", Args: []string{"sh", "-c", ":"}}, d)
			if err == nil {
				<-p.Gone()
			}
			if !errors.Is(err, ErrOverdue) {
				t.Errorf("%s, %+v: error %v; want %v", name, d, err, ErrOverdue)
			}
		}
	}
}
