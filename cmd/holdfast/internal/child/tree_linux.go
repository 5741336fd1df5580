package child

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tree is a child process and all its descendants. A
// program can have one at a time: it reaps every child of the program.
type tree struct {
	// Static after startTree.
	pid       int
	exited    chan Status
	gone      chan struct{}
	closeGone func()

	mu        sync.Mutex     // guards what follows; reaping too, so that no pid is signalled that may be another's by then
	requested bool           // an outer run has asked to end the job
	alive     bool           // the command has not been reaped
	last      syscall.Signal // what End was called with, 0 if it was not
	told      map[int]bool   // children that have got last
}

// startTree starts the command with this process's standard input, output and
// error, unless d has passed.
func startTree(c *Command, d Deadline) (*tree, error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("become subreaper: %w", err)
	}
	p := &tree{exited: make(chan Status, 1), gone: make(chan struct{}), alive: true, told: map[int]bool{}}
	p.closeGone = sync.OnceFunc(func() { close(p.gone) })
	started := make(chan error)
	go p.live(c, d, started)
	if err := <-started; err != nil {
		<-p.gone
		return nil, err
	}
	return p, nil
}

// live starts the command and reaps until no child is left. The death signal
// is tied to the thread that forks, not to the process: hence one goroutine
// that keeps its thread for as long as there are children.
func (p *tree) live(c *Command, d Deadline, started chan<- error) {
	runtime.LockOSThread()
	defer p.closeGone()
	if d.Passed(time.Now()) {
		started <- ErrOverdue
		return
	}
	pid, err := syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{
		Env:   c.Env,
		Files: []uintptr{0, 1, 2},
		Sys:   &syscall.SysProcAttr{Pdeathsig: c.DeathSignal},
	})
	p.pid = pid
	started <- err
	if err != nil {
		return
	}
	for waitForExit() {
		p.reap()
	}
}

// waitForExit returns true when there is a child to reap and false when there
// are no children. It leaves the reaping to the caller, who holds a mutex
// meanwhile.
func waitForExit() bool {
	for {
		err := unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if err == nil {
			return true
		}
		if err != unix.EINTR {
			return false // ECHILD: all are gone
		}
	}
}

func (p *tree) reap() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		var w syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &w, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || pid == 0 {
			break
		}
		delete(p.told, pid)
		if pid == p.pid {
			p.alive = false
			p.exited <- statusOf(w)
		}
	}
	if p.last != 0 {
		table := readProcesses()
		p.tellLocked(table, p.childrenLocked(table), false) // children of those just reaped are ours now
	}
}

// Exited yields the command's status once it has ended.
func (p *tree) Exited() <-chan Status { return p.exited }

// Gone is closed when the command and all that it started have ended and have
// been reaped, or by Detach.
func (p *tree) Gone() <-chan struct{} { return p.gone }

// Signal sends sig to the command, if it has not ended.
func (p *tree) Signal(sig syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.alive {
		return nil
	}
	return ignoreGone(unix.Kill(p.pid, sig))
}

// Catches reports whether the command has a handler for sig.
func (p *tree) Catches(sig syscall.Signal) bool { return catches(p.pid, sig) }

// End sends sig to the command and all its descendants, parents first. Those that
// are started later, such as by a cleanup handler, get it if they are orphaned.
// A repeated call signals only those that have not got sig, and a call after SIGKILL none.
func (p *tree) End(sig syscall.Signal) { p.end(sig, false) }

// end is End. Once an outer run has requested sig, it is not repeated: several locks that
// are lost in one outage must not interrupt the job's cleanup.
func (p *tree) end(sig syscall.Signal, requested bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requested = p.requested || requested
	if p.last == sig && p.requested || p.last == unix.SIGKILL {
		return
	}
	if p.last != sig {
		p.last = sig
		clear(p.told)
	}
	table := readProcesses()
	p.tellLocked(table, p.childrenLocked(table), true)
}

// tellLocked sends the signal of End to those of pids that have not got it, and with deep to
// their descendants. For a nested run it delegates that: see nested_linux.go.
func (p *tree) tellLocked(table processTable, pids []int, deep bool) {
	delegate := p.last != unix.SIGKILL
	for _, pid := range pids {
		if p.told[pid] {
			if deep && !(delegate && table.guardians[pid]) {
				p.tellLocked(table, table.children[pid], deep)
			}
			continue
		}
		p.told[pid] = true
		descend := deep
		switch {
		case delegate && table.guardians[pid]:
			unix.Kill(pid, endRequestBase+p.last)
			descend = false
		case delegate && table.isRun(pid):
			descend = true
		default:
			unix.Kill(pid, p.last) // fails for a child that has changed its user: it is waited for
		}
		unix.Kill(pid, unix.SIGCONT) // one that is stopped must be able to end
		if descend {
			p.tellLocked(table, table.children[pid], deep)
		}
	}
}

// Detach closes Gone without waiting for the processes, unless End was called.
func (p *tree) Detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == 0 {
		p.closeGone()
	}
}

// Children lists the processes that are waited for.
func (p *tree) Children() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.childrenLocked(readProcesses())
}

func (p *tree) childrenLocked(table processTable) []int {
	mine := table.children[unix.Getpid()]
	if len(mine) == 0 && p.alive { // no usable /proc
		mine = append(mine, p.pid)
	}
	return mine
}

func ignoreGone(err error) error {
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}
