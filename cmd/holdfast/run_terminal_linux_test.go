package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// terminal is a pseudo-terminal that the test types into and reads from.
type terminal struct {
	t      *testing.T
	master *os.File
	lines  *bufio.Scanner
}

// startAtTerminal starts a program as a session leader with a new pseudo-terminal.
func startAtTerminal(t *testing.T, env []string, argv ...string) (*terminal, *exec.Cmd) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { master.Close() })
	raw, err := master.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var number int
	raw.Control(func(fd uintptr) {
		err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0)
		if err == nil {
			number, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		}
		if err == nil {
			err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80})
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	if err := master.SetDeadline(time.Now().Add(harness.Timeout)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = env
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill() // needed only after a failed test
		cmd.Wait()
	})
	return &terminal{t, master, bufio.NewScanner(master)}, cmd
}

func (tty *terminal) typeKeys(keys string) {
	tty.t.Helper()
	tty.master.SetDeadline(time.Now().Add(harness.Timeout)) // for each step, not for the whole test
	if _, err := tty.master.WriteString(keys); err != nil {
		tty.t.Fatal(err)
	}
}

// wantLine checks that the next line ends with want. It may start with echoed input.
func (tty *terminal) wantLine(want string) {
	tty.t.Helper()
	if !tty.lines.Scan() {
		tty.t.Fatalf("the terminal ends: %v; want %q", tty.lines.Err(), want)
	}
	if tracksByPolling && tty.lines.Text()+"\n" == pollingNotice {
		tty.wantLine(want)
		return
	}
	if got := strings.TrimSpace(tty.lines.Text()); !strings.HasSuffix(got, want) {
		tty.t.Fatalf("the terminal shows %q; want %q", got, want)
	}
}

// At a terminal the kernel sends Ctrl-C to both holdfast and the command, so holdfast must not
// forward it. Signals from other processes are forwarded.
func TestRunAtATerminal(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	// After it has sent the signal, a terminal flushes its output and echoes the key, which can garble the response.
	// The shell defers a trap whose signal comes just before its read, so each read times out after 0.1 s.
	x, cmd := startAtTerminal(t, s.env(), holdfast.Path(), "run", "job", "--", "/bin/sh", "-c",
		`stty noflsh -echo -icanon min 0 time 1; trap 'echo INT' INT; trap 'echo QUIT' QUIT; trap 'echo HUP' HUP; trap 'echo TERM; exit 3' TERM; echo ready; while :; do read line && echo "read $line"; done`)
	x.wantLine("ready")
	for range 3 {
		x.typeKeys("\x03")
		x.wantLine("INT")
		x.typeKeys("\x1c")
		x.wantLine("QUIT")
	}
	x.typeKeys("text\n") // the command reads from the terminal
	x.wantLine("read text")
	for _, sig := range []syscall.Signal{unix.SIGHUP, unix.SIGTERM} {
		cmd.Process.Signal(sig)
		x.wantLine(strings.TrimPrefix(unix.SignalName(sig), "SIG"))
	}
	if cmd.Wait(); cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("%v; want exit code 3", cmd.ProcessState)
	}
}

// Ctrl-Z stops both holdfast and the command, and fg resumes both.
func TestRunStopsAndContinues(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	x, cmd := startAtTerminal(t, append(s.env(), "HF="+holdfast.Path()), "/bin/sh", "-m", "-c",
		`"$HF" run job -- /bin/sh -c 'echo ready; read line; echo "read $line"; exit 4'; echo "stopped $?"; fg >/dev/null; echo "done $?"`)
	x.wantLine("ready")
	x.typeKeys("\x1a")
	x.wantLine(fmt.Sprintf("stopped %d", 128+int(unix.SIGTSTP)))
	x.typeKeys("text\n")
	x.wantLine("text")
	x.wantLine("read text")
	x.wantLine("done 4")
	cmd.Wait()
}

// Ctrl-C during the wait cancels the acquire.
func TestRunInterruptedAtATerminal(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	x, cmd := startAtTerminal(t, s.env(), holdfast.Path(), "run", "job", "--", "echo", "ran")
	h.awaitWaiter()
	x.typeKeys("\x03")
	x.wantLine(`holdfast: signal SIGINT while waiting for "job": withdrawn`)
	if cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
		t.Errorf("%v; want exit code 130", cmd.ProcessState)
	}
	h.release()
	s.wantFree("job")
}
