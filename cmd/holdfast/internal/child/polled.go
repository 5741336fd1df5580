//go:build unix

package child

import (
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The pause between two listings doubles from minPollPause after each start, exit and signal.
const (
	minPollPause = 5 * time.Millisecond
	maxPollPause = 250 * time.Millisecond
)

// polledTree is a child process and its descendants on a system without subreapers. It finds them
// in the list of all processes.
type polledTree struct {
	// Immutable after startPolled.
	pid     int
	exited  chan Status
	gone    chan struct{} // closed with mu held
	changed chan struct{} // makes poll list the processes now

	mu           sync.Mutex // guards the fields below
	commandAlive bool       // the command has not been reaped
	members      *members
	delegated    bool           // an outer run has delegated a signal to this guardian
	endSignal    syscall.Signal // the signal of the last SignalAll; 0 if there was none
	signalled    map[processID]bool
}

// startPolled starts the command with this process's standard input, output and error, unless
// deadline d has passed.
func startPolled(c *Command, d Deadline) (tree, error) {
	p := &polledTree{
		exited: make(chan Status, 1), gone: make(chan struct{}), changed: make(chan struct{}, 1),
		commandAlive: true, members: newMembers(c.Marker, listProcesses, hasEnvEntry), signalled: map[processID]bool{},
	}
	if d.Passed(time.Now()) {
		return nil, ErrOverdue
	}
	var err error
	p.pid, err = syscall.ForkExec(c.Path, c.Args, &syscall.ProcAttr{Env: append(slices.Clone(c.Env), c.Marker), Files: []uintptr{0, 1, 2}})
	if err != nil {
		return nil, err
	}
	p.members.addRoot(p.pid)
	go p.reap()
	go p.poll()
	return p, nil
}

func (p *polledTree) reap() {
	var w syscall.WaitStatus
	err := error(syscall.EINTR)
	for err == syscall.EINTR {
		_, err = syscall.Wait4(p.pid, &w, 0, nil)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commandAlive = false
	p.exited <- statusFromWait(w)
	p.wake()
}

func (p *polledTree) wake() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// poll follows the job until it is gone.
func (p *polledTree) poll() {
	pause := minPollPause
	for {
		select {
		case <-time.After(pause):
			pause = min(2*pause, maxPollPause)
		case <-p.changed:
			pause = minPollPause
		case <-p.gone:
			return
		}
		p.check()
	}
}

// check updates the members, signals the new ones of a job that is ending, and closes Gone if none is left.
func (p *polledTree) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isClosed(p.gone) {
		return
	}
	if p.endSignal == 0 {
		p.members.update()
	} else {
		p.members.search()
		p.signalLocked(false)
	}
	if !p.commandAlive && p.members.confirmEmpty() {
		close(p.gone)
	}
}

func (p *polledTree) commandPID() int                    { return p.pid }
func (p *polledTree) Exited() <-chan Status              { return p.exited }
func (p *polledTree) Gone() <-chan struct{}              { return p.gone }
func (p *polledTree) HasHandler(sig syscall.Signal) bool { return hasHandler(p.pid, sig) }

// Signal sends sig to the command, unless it has exited.
func (p *polledTree) Signal(sig syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.commandAlive {
		return nil
	}
	p.members.update() // the signal may orphan its children
	return ignoreESRCH(unix.Kill(p.pid, sig))
}

// SignalAll sends sig to each process that has not had it, parents first. Processes started later,
// for example by a cleanup handler, get it when they are orphaned, or at once if it is SIGKILL.
func (p *polledTree) SignalAll(sig syscall.Signal) { p.signalAll(sig, false) }

func (p *polledTree) signalAll(sig syscall.Signal, delegated bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delegated = p.delegated || delegated
	if isClosed(p.gone) || (p.endSignal == sig && p.delegated) || p.endSignal == unix.SIGKILL {
		return
	}
	if p.endSignal != sig {
		p.endSignal = sig
		clear(p.signalled)
	}
	if sig == unix.SIGKILL { // the lease is about to expire, so leave the slower search to poll
		p.members.update()
	} else {
		p.members.search()
	}
	if _, listed := p.members.byPID[p.pid]; p.commandAlive && !listed {
		unix.Kill(p.pid, sig)
	}
	p.signalLocked(true)
	p.wake()
}

// signalLocked sends endSignal to the whole job if all is set or it is SIGKILL, and otherwise to new orphans.
func (p *polledTree) signalLocked(all bool) {
	table, roots := p.members.table()
	if p.endSignal != unix.SIGKILL {
		for parent := range table.children { // a guardian that has a child is ready for delegated signals
			table.isGuardian[parent] = hasEnvEntry(parent, guardianEnv+"="+pollingMode)
		}
	}
	for _, pid := range roots {
		p.signalSubtreeLocked(table, pid, all || p.endSignal == unix.SIGKILL)
	}
}

// signalSubtreeLocked sends endSignal to pid unless it has had it and, if recursive is set, to its
// descendants. For a nested run it delegates the signal: see nested.go.
func (p *polledTree) signalSubtreeLocked(table processTable, pid int, recursive bool) {
	if id := p.members.byPID[pid].processID; !p.signalled[id] {
		p.signalled[id] = true
		switch {
		case table.isGuardian[pid]:
			p.markSignalledLocked(table, pid)
			unix.Kill(pid, portableCarriers[p.endSignal])
		case table.isNestedRun(pid):
			recursive = true
		default:
			unix.Kill(pid, p.endSignal) // fails for a process that has switched user, which is still waited for
		}
		unix.Kill(pid, unix.SIGCONT) // a stopped process must resume in order to exit
	}
	if recursive && !table.isGuardian[pid] {
		for _, child := range table.children[pid] {
			p.signalSubtreeLocked(table, child, true)
		}
	}
}

// markSignalledLocked keeps the descendants of pid from getting the signal again when they are orphaned.
func (p *polledTree) markSignalledLocked(table processTable, pid int) {
	for _, child := range table.children[pid] {
		p.signalled[p.members.byPID[child].processID] = true
		p.markSignalledLocked(table, child)
	}
}

// Detach closes Gone without waiting for the processes, unless SignalAll was called.
func (p *polledTree) Detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endSignal == 0 && !isClosed(p.gone) {
		close(p.gone)
	}
}

// Children returns the PIDs of all processes of the job, even after Detach.
func (p *polledTree) Children() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members.search()
	return slices.Sorted(maps.Keys(p.members.byPID))
}

// remaining returns the start time of each known process, by PID.
func (p *polledTree) remaining() map[int]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	started := map[int]int64{}
	for pid, member := range p.members.byPID {
		started[pid] = member.started
	}
	return started
}

// adopt adds the guardian's remaining processes. It polls at other times, so it may know more.
func (p *polledTree) adopt(started map[int]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members.refresh(func(id processID) bool {
		at, known := started[id.pid]
		return known && at == id.started
	})
}

func (p *polledTree) guardedPIDs() []int {
	return slices.DeleteFunc(p.Children(), func(pid int) bool { return pid == p.pid })
}

// polling is the tracking for systems without subreapers.
var polling = tracking{mode: pollingMode, start: startPolled, executable: os.Executable, carriers: portableCarriers}

const pollingMode = "polling"
