package child

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Command is what to run.
type Command struct {
	Path string   // as Find returns it
	Args []string // with the name as the first
	Env  []string

	// KillAfter is the time from the deadline's SIGTERM to SIGKILL. Deadline.Kill cuts
	// it short, unless FullKillAfter is set and this process lives.
	KillAfter     time.Duration
	FullKillAfter bool

	// When this process dies, even by SIGKILL, the command and its descendants get
	// DeathSignal (0 = none) at once, as if the deadline had come. Linux only.
	DeathSignal syscall.Signal
}

// Process is a running command and, on Linux, its descendants.
type Process interface {
	job
	// SetDeadline replaces the deadline. On Linux it holds even if this process is
	// stopped or killed. A SIGTERM that was sent is always followed by SIGKILL.
	SetDeadline(Deadline)
	// Overdue yields each signal that the deadline causes, before Gone is closed.
	Overdue() <-chan syscall.Signal
}

// job is a Process without a deadline.
type job interface {
	// Exited yields the command's status once it has ended.
	Exited() <-chan Status
	// Gone is closed when all the processes have ended, or were detached.
	Gone() <-chan struct{}
	// Signal sends sig to the command alone, if it still runs.
	Signal(sig syscall.Signal) error
	// End sends sig to all the processes. It does not wait.
	End(sig syscall.Signal)
	// Detach leaves the processes that outlive the command to themselves, and closes Gone.
	// It does nothing once they are being ended. Call it only after Exited.
	Detach()
	// Catches reports whether the command has a handler for sig; true if that is unknown.
	Catches(sig syscall.Signal) bool
	// Children lists the command and the orphans that are waited for.
	Children() []int
}

// Status is how a process ended.
type Status struct {
	Code   int            // exit code, if Signal is 0
	Signal syscall.Signal // that killed it, or 0
}

func statusOf(w syscall.WaitStatus) Status {
	if w.Signaled() {
		return Status{Signal: w.Signal()}
	}
	return Status{Code: w.ExitStatus()}
}

// ErrNotFound and ErrNotExecutable tell why a command can't be started.
var (
	ErrNotFound      = errors.New("command not found")
	ErrNotExecutable = errors.New("not executable")
)

// ErrOverdue means that a command was not started because its deadline had passed.
var ErrOverdue = errors.New("the deadline has passed")

// Find looks name up as a shell does. A relative path found through PATH is as
// good as any other, since that is what the user's shell would run.
func Find(name string) (path string, err error) {
	path, err = exec.LookPath(name)
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return "", startError(name, err)
	}
	return path, nil
}

// errInterpreter explains an ENOENT for a file that is there.
var errInterpreter = errors.New("the interpreter in its first line was not found")

// startError sorts a failure to find or to start name.
func startError(name string, err error) error {
	var cause error
	if errors.Is(err, syscall.ENOENT) && exists(name) {
		return &StartError{Name: name, Reason: ErrNotExecutable, Cause: errInterpreter}
	}
	switch {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		cause = ErrNotFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOEXEC), errors.Is(err, syscall.EISDIR):
		cause = ErrNotExecutable
	default:
		return &StartError{Name: name, Reason: err, Cause: err}
	}
	return &StartError{Name: name, Reason: cause, Cause: err}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// StartError is a command that could not be started.
type StartError struct {
	Name   string
	Reason error // ErrNotFound, ErrNotExecutable or the system's error
	Cause  error // the system's error
}

func (e *StartError) Error() string {
	if e.Reason == e.Cause || errors.Is(e.Reason, ErrNotFound) {
		return fmt.Sprintf("%s: %v", e.Name, e.Reason)
	}
	return fmt.Sprintf("%s: %v: %v", e.Name, e.Reason, cmp.Or(errors.Unwrap(e.Cause), e.Cause))
}

// Unwrap makes errors.Is find both.
func (e *StartError) Unwrap() []error { return []error{e.Reason, e.Cause} }
