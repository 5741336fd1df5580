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

// single is the command. What it leaves behind is neither seen nor waited for
// on this system, which has no subreapers.
type single struct {
	process *os.Process
	exited  chan Status
	gone    chan struct{}
}

// Start starts the command with this process's standard input, output and
// error. Its error is a *StartError.
func Start(c *Command, d Deadline) (Process, error) {
	if d.Passed(time.Now()) {
		return nil, startError(c.Path, ErrOverdue)
	}
	process, err := os.StartProcess(c.Path, c.Args, &os.ProcAttr{
		Env: c.Env, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	})
	if err != nil {
		return nil, startError(c.Path, err)
	}
	p := &single{process: process, exited: make(chan Status, 1), gone: make(chan struct{})}
	go p.wait()
	return watch(p, c, d), nil
}

func (p *single) wait() {
	defer close(p.gone)
	state, err := p.process.Wait()
	if err != nil {
		p.exited <- Status{Code: 255}
		return
	}
	p.exited <- statusOf(state.Sys().(syscall.WaitStatus))
}

// Exited yields the command's status once it has ended.
func (p *single) Exited() <-chan Status { return p.exited }

// Gone is closed when the command has ended.
func (p *single) Gone() <-chan struct{} { return p.gone }

// Signal sends sig to the command, if it has not ended.
func (p *single) Signal(sig syscall.Signal) error {
	err := p.process.Signal(sig)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Catches says that the command has a handler for sig: this system does not tell.
func (p *single) Catches(syscall.Signal) bool { return true }

// End sends sig to the command, or kills it where the system has no such signal. It does
// not wait.
func (p *single) End(sig syscall.Signal) {
	if p.Signal(sig) != nil {
		p.process.Kill()
	}
}

// Detach does nothing: only the command is waited for.
func (p *single) Detach() {}

// Children lists the processes that are waited for.
func (p *single) Children() []int {
	if isClosed(p.gone) {
		return nil
	}
	return []int{p.process.Pid}
}
