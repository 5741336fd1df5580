package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Process is a child process of a test. It is killed when the test ends, and its log is printed if
// the test has failed.
type Process struct {
	Cmd *exec.Cmd
	Log *Log // stderr, and stdout unless Cmd.Stdout was set

	t      testing.TB
	exited chan struct{}
}

// Start starts cmd.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	return StartWith(t, cmd, (*exec.Cmd).Start)
}

// StartWith is like Start, but lets start do it, for example in a network namespace.
func StartWith(t testing.TB, cmd *exec.Cmd, start func(*exec.Cmd) error) *Process {
	t.Helper()
	p := &Process{Cmd: cmd, Log: NewLog(), t: t, exited: make(chan struct{})}
	cmd.Stderr = p.Log
	if cmd.Stdout == nil {
		cmd.Stdout = p.Log
	}
	if err := start(cmd); err != nil {
		t.Fatalf("start %s: %v", cmd.Path, err)
	}
	go func() {
		cmd.Wait() // tests read the result from ProcessState
		p.Log.end()
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.Kill()
		if text := p.Log.Text(); t.Failed() && text != "" {
			t.Logf("log of %s, PID %d:\n%s", p.name(), cmd.Process.Pid, text)
		}
	})
	return p
}

func (p *Process) name() string { return filepath.Base(p.Cmd.Path) }

// Exited is closed once the process has exited and its output has ended. Children that it leaves
// behind can keep the output open.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether Exited is still open.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Signal sends sig, and fails the test if the process has already exited.
func (p *Process) Signal(sig os.Signal) {
	p.t.Helper()
	if err := p.Cmd.Process.Signal(sig); err != nil {
		p.t.Fatalf("send %v to %s: %v", sig, p.name(), err)
	}
}

// Wait waits for the process to exit and returns its exit code, or -1 if a signal killed it.
func (p *Process) Wait() int {
	p.t.Helper()
	if !p.exitsWithin(Timeout) {
		p.Cmd.Process.Signal(syscall.SIGQUIT) // makes a Go program log its stacks
		p.exitsWithin(time.Second)
		p.t.Fatalf("timed out waiting for %s, PID %d, to exit", p.name(), p.Cmd.Process.Pid)
	}
	return p.Cmd.ProcessState.ExitCode()
}

// Stop sends SIGTERM and returns the exit code.
func (p *Process) Stop() int {
	p.t.Helper()
	p.Signal(syscall.SIGTERM)
	return p.Wait()
}

// Kill sends SIGKILL, if the process still runs, and waits for it to exit.
func (p *Process) Kill() {
	p.t.Helper()
	p.Cmd.Process.Kill()
	if !p.exitsWithin(Timeout) {
		p.t.Errorf("%s was killed, but a child keeps its output open", p.name())
	}
}

func (p *Process) exitsWithin(limit time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(limit):
		return false
	}
}
