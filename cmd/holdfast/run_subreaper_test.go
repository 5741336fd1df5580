//go:build linux && !maclogic

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// The lock is held until all of the command's descendants have exited.
func TestRunWaitsForLeftoverProcesses(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	p := s.startRun("job", shellArgs(fmt.Sprintf("(setsid sh -c 'echo $$; read word <%s; echo $word' &); exit 9", fifo))...)
	pid := p.nextLine()
	p.awaitStderr()   // the warning comes a second after the command has exited
	s.wantHeld("job") // its descendant is still running
	if err := os.WriteFile(fifo, []byte("on\n"), 0); err != nil {
		t.Fatal(err)
	}
	p.wantLine("on")
	o := p.wantExit(9)
	if want := "holdfast: processes that the command left behind still run (pid " + pid + "): the lock is kept until they end (see --release-on-exit and --max-hold)\n"; o.stderr != want {
		t.Errorf("standard error %q; want %q", o.stderr, want)
	}
	s.wantFree("job")
}

// If others are already waiting when the command starts, the signal is delayed until the command
// has a handler.
func TestRunDelaysContentionSignalUntilHandled(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	first := s.holdLock("job")
	p := s.startRun("job", append([]string{"--on-contended", "usr2"}, shellArgs(`sleep 0.5; trap 'echo told; kill -KILL $PID; exit 0' USR2; `+waitForever)...)...)
	first.awaitWaiter()
	next := s.startRun("job", "--", "echo", "next")
	first.awaitWaiter()
	first.release()
	p.wantLine("ready")
	p.wantLine("told")
	p.wantExit(0)
	next.wantLine("next")
	next.wantExit(0)
}

func TestRunWarnsIfProcHidesProcesses(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t, "a mount over /proc")
	s := startServer(t)
	const (
		hide     = "mount -t proc -o hidepid=ptraceable proc /proc"
		dropCaps = ` && set -- setpriv --bounding-set=-all --inh-caps=-all "$@"`
	)
	for _, c := range []struct{ flags, confine, want string }{
		{"", "true", ""},
		{"", "mount -t tmpfs none /proc", "/proc is not mounted"},
		{"", hide + dropCaps, "hidepid"},
		{"--pid --fork", hide + dropCaps, "hidepid"},                                     // as in a container, PID 1 is visible
		{"--pid --fork", hide, ""},                                                       // root sees every process
		{"--pid --fork", "mount -t proc -o hidepid=invisible proc /proc" + dropCaps, ""}, // so does group 0
		{"--pid --fork", "mount -t proc -o hidepid=invisible,gid=77 proc /proc" + dropCaps, "hidepid"},
		{"--pid --fork", hide + " && mount -t proc proc /proc" + dropCaps, ""},
	} {
		p := s.startCLI(`exec unshare --mount `+c.flags+` sh -c '`+c.confine+` && exec "$@"' sh "$@"`, "run", "job", "--", "true")
		if o := p.wantExit(exitOK); !strings.Contains(o.stderr, c.want) || (o.stderr == "") != (c.want == "") {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}

func TestDaemonIsSignalledOnlyAfterAYieldWithReleaseOnExit(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"--on-contended term", "--release-on-exit"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startScript("job --kill-after 0 "+flags, `trap 'exit 3' TERM; `+daemonScript+"wait")
			pid, err := strconv.Atoi(p.nextLine())
			if err != nil {
				t.Fatal(err)
			}
			if flags == "--release-on-exit" {
				p.signal(unix.SIGTERM)
			} else {
				s.startRun("job", "--", "true")
			}
			for !strings.Contains(p.stderr.String(), "the lock is kept") {
				p.awaitStderr()
			}
			if err := unix.Kill(pid, unix.SIGKILL); err != nil {
				t.Errorf("the daemon was ended: %v", err)
			}
			p.wantExit(3)
		})
	}
}

func TestQuietRunWarnsAboutLeftoverProcesses(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"-q"}, shellArgs(daemonScript)...)...)
	p.awaitStderr()
	p.signal(unix.SIGTERM)
	if o := p.wantExit(0); !strings.Contains(o.stderr, "--release-on-exit") {
		t.Errorf("%+v", o)
	}
}

func TestMaxHoldEndsADaemon(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startScript("job -q --max-hold 1s", "sleep 100 &")
	if o := p.wantExit(exitMaxHold); !strings.Contains(o.stderr, "--max-hold") {
		t.Errorf("%+v", o)
	}
	wantEOF(t, p.stdout)
	s.wantFree("job")
}

// The emulator of Debian 12 refuses to make a subreaper. Later ones allow it.
func TestRunUnderQEMU(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	emulator := "qemu-" + map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	harness.Need(t, emulator)
	s := startServer(t)
	cmd := exec.Command(emulator, append([]string{harness.Holdfast.Path(), "run", "job"}, shellArgs("sleep 100 &")...)...)
	cmd.Env = s.env()
	p := startProcess(t, cmd)
	for !strings.Contains(p.stderr.String(), "the lock is kept") {
		p.awaitStderr()
	}
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	p.wantExit(exitLost)
	wantEOF(t, p.stdout)
}
