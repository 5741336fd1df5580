package main

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// startTop starts top in a terminal of 80 × 24 and waits for its first frame.
func startTop(t *testing.T, s *testServer, args ...string) (*emulatedScreen, *exec.Cmd) {
	t.Helper()
	x, cmd := startAtTerminal(t, append(s.env(), "TERM=xterm", "LANG=C.UTF-8"), append([]string{holdfast.Path(), "top"}, args...)...)
	screen := x.startEmulator()
	screen.awaitText("q quit")
	return screen, cmd
}

func TestTop(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_NODE=n1")
	s.acquireKeys("alpha", "beta\u202e")
	s.mustRunCLI("acquire", strings.Repeat("long", 100), "--lease", "10m")
	s.holdLock("waited-for")
	waiter := s.startCLI("", "acquire", "waited-for", "--lease=30s")
	x, cmd := startTop(t, s, "--interval", "200ms")

	lines := x.awaitText("n1 active", "Healthy", "4 held", "1 waiting", "/s", "waited-for")
	if !strings.HasPrefix(lines[6], "waited-for ") || !strings.HasPrefix(lines[23], "q quit") {
		t.Errorf("the longest wait is not on top, or the keys not at the bottom:\n%s", strings.Join(lines, "\n"))
	}
	x.typeKeys("k")
	x.awaitLine(6, "alpha ")
	x.awaitLine(7, `"beta\u202e" `)
	x.typeKeys("p")
	x.awaitText("PAUSED")
	x.resize(50, 10)
	x.awaitLine(9, "q quit")
	x.typeKeys("p")
	waiter.signal(syscall.SIGTERM)
	waiter.wantExit(exitSignalBase + int(syscall.SIGTERM))
	x.awaitText("0 waiting")
	x.typeKeys("q")
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// top restores the terminal however it exits.
func TestTopRestoresTheTerminal(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for name, end := range map[string]func(*emulatedScreen, *exec.Cmd){
		"q":       func(x *emulatedScreen, _ *exec.Cmd) { x.typeKeys("q") },
		"Ctrl-C":  func(x *emulatedScreen, _ *exec.Cmd) { x.typeKeys("\x03") },
		"SIGTERM": func(_ *emulatedScreen, cmd *exec.Cmd) { cmd.Process.Signal(syscall.SIGTERM) },
		"SIGHUP":  func(_ *emulatedScreen, cmd *exec.Cmd) { cmd.Process.Signal(syscall.SIGHUP) },
	} {
		t.Run(name, func(t *testing.T) {
			x, cmd := startTop(t, s)
			if modes, alternate := x.modes(); modes.Lflag&syscall.ECHO != 0 || !alternate {
				t.Fatalf("while it runs: modes %#x, alternate screen %v", modes.Lflag, alternate)
			}
			end(x, cmd)
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
			<-x.outputDone
			if modes, alternate := x.modes(); modes.Lflag&(syscall.ECHO|syscall.ICANON|syscall.ISIG) != syscall.ECHO|syscall.ICANON|syscall.ISIG || alternate {
				t.Errorf("after it has ended: modes %#x, alternate screen %v", modes.Lflag, alternate)
			}
		})
	}
}

// Ctrl-Z returns the terminal to the shell, and fg draws a new frame. Many rounds give the race
// detector a chance to see a reader of the terminal that outlives its round.
func TestTopStopsAndContinues(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	x, cmd := startAtTerminal(t, append(s.env(), "TERM=xterm", "LANG=C.UTF-8", "HF="+holdfast.Path()), "/bin/sh", "-m", "-c",
		`"$HF" top --interval 1h; for i in $(seq 20); do echo "stopped $i."; read line; fg >/dev/null; status=$?; done; echo "done $status"`)
	screen := x.startEmulator()
	screen.awaitText("q quit")
	for i := range 20 {
		screen.typeKeys("\x1a")
		screen.awaitText(fmt.Sprintf("stopped %d.", i+1))
		s.acquireKeys(fmt.Sprint("k", i))
		screen.typeKeys("\n")
		screen.awaitText("q quit", fmt.Sprintf("%d keys in use", i+1))
	}
	screen.typeKeys("q")
	screen.awaitText("done 0")
	cmd.Wait()
}

// force-release proceeds only if the user confirms.
func TestForceReleaseNeedsConfirmation(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.acquireKeys("job")
	for _, answer := range []string{"\n", "n\n", "\x04", "yes\n"} {
		x, cmd := startAtTerminal(t, s.env(), holdfast.Path(), "force-release", "job", "--reason", "a test")
		screen := x.startEmulator()
		screen.awaitText("job is held by owner-of-job", "Nobody waits for it.", "Force its release? [y/N]")
		screen.typeKeys(answer)
		if answer == "yes\n" {
			screen.awaitText("job was taken away from owner-of-job")
			cmd.Wait()
			s.wantFree("job")
			continue
		}
		screen.awaitText("nothing was changed")
		if cmd.Wait(); cmd.ProcessState.ExitCode() != exitFailure {
			t.Errorf("%q: %v", answer, cmd.ProcessState)
		}
		s.wantHeld("job")
	}
}
