//go:build !linux

package child

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// RunGuardian does nothing: only Linux has a guardian process.
func RunGuardian() {}

// CheckTracking returns nil: this system never tracks descendants, so there is no fault to report.
func CheckTracking() error { return nil }

// singleProcess is the command without its descendants. This system has no subreapers, so they can
// be neither found nor waited for.
type singleProcess struct {
	process *os.Process
	exited  chan Status
	gone    chan struct{}
}

// Start starts the command with this process's standard input, output and
// error. Its error is a *StartError.
func Start(c *Command, d Deadline) (Process, error) {
	if d.Passed(time.Now()) {
		return nil, newStartError(c.Path, ErrOverdue)
	}
	process, err := os.StartProcess(c.Path, c.Args, &os.ProcAttr{
		Env: c.Env, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	})
	if err != nil {
		return nil, newStartError(c.Path, err)
	}
	p := &singleProcess{process: process, exited: make(chan Status, 1), gone: make(chan struct{})}
	go p.wait()
	return newWatchdog(p, c, d), nil
}

func (p *singleProcess) wait() {
	defer close(p.gone)
	state, err := p.process.Wait()
	if err != nil {
		p.exited <- Status{Code: 255}
		return
	}
	p.exited <- statusFromWait(state.Sys().(syscall.WaitStatus))
}

// Exited yields the command's status once it has exited.
func (p *singleProcess) Exited() <-chan Status { return p.exited }

// Gone is closed when the command has exited.
func (p *singleProcess) Gone() <-chan struct{} { return p.gone }

// Signal sends sig to the command, unless it has exited.
func (p *singleProcess) Signal(sig syscall.Signal) error {
	err := p.process.Signal(sig)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// HasHandler always reports true, because this system cannot inspect signal handlers.
func (p *singleProcess) HasHandler(syscall.Signal) bool { return true }

// SignalAll sends sig to the command, or kills it if the system has no such signal. It does not
// wait.
func (p *singleProcess) SignalAll(sig syscall.Signal) {
	if p.Signal(sig) != nil {
		p.process.Kill()
	}
}

// Detach does nothing: only the command is waited for.
func (p *singleProcess) Detach() {}

// Children returns the command's PID until it has exited.
func (p *singleProcess) Children() []int {
	if isClosed(p.gone) {
		return nil
	}
	return []int{p.process.Pid}
}
