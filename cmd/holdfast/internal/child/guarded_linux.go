package child

import (
	"encoding/gob"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// guarded is a command that runs under a guardian. If either this process or the
// guardian is killed, the other ends the command and its descendants.
type guarded struct {
	guardian *tree
	pid      int // of the command
	orders   *gob.Encoder
	overdue  chan syscall.Signal // has room for both signals
	exited   chan Status
	gone     chan struct{}
	detached atomic.Bool
}

// Start starts the command with this process's standard input, output and error.
// Its error is a *StartError.
func Start(c *Command, d Deadline) (p Process, err error) {
	if procUsable() {
		p, err = startGuarded(c, d)
	} else { // a guardian could not find the descendants
		p, err = startWatched(c, d)
	}
	if err != nil {
		return nil, startError(c.Path, err)
	}
	return p, nil
}

func startWatched(c *Command, d Deadline) (Process, error) {
	t, err := startTree(c, d)
	if err != nil {
		return nil, err
	}
	return watch(t, c, d), nil
}

func startGuarded(c *Command, d Deadline) (*guarded, error) {
	guardian, socket, err := startGuardian()
	if err != nil {
		return nil, fmt.Errorf("start the guardian process: %v", err) // not %w: it says nothing about the command
	}
	g := &guarded{
		guardian: guardian, orders: gob.NewEncoder(socket),
		overdue: make(chan syscall.Signal, 2), exited: make(chan Status, 1), gone: make(chan struct{}),
	}
	in := gob.NewDecoder(socket)
	var report startReport
	if g.orders.Encode(startOrder{Command: *c, Deadline: share(d)}) == nil {
		in.Decode(&report) // if the guardian has died, wait reports how
	}
	g.pid = report.PID
	go g.wait(in, socket)
	switch {
	case report.Overdue:
		<-g.gone
		return nil, ErrOverdue
	case report.Errno != 0:
		<-g.gone
		return nil, report.Errno
	}
	return g, nil
}

func startGuardian() (*tree, *os.File, error) {
	// The guardian's end keeps its number: descriptor 3 may be meant for the command.
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, err
	}
	defer unix.Close(fds[1])
	unix.CloseOnExec(fds[0])
	guardian, err := startTree(&Command{Path: "/proc/self/exe", Args: []string{guardianName, strconv.Itoa(fds[1])}}, Deadline{})
	if err != nil {
		unix.Close(fds[0])
		return nil, nil, err
	}
	return guardian, os.NewFile(uintptr(fds[0]), "guardian"), nil
}

func (g *guarded) wait(in *gob.Decoder, socket *os.File) {
	defer close(g.gone)
	defer socket.Close()
	reported := false
	for {
		var e event
		if in.Decode(&e) != nil {
			break
		}
		if e.Overdue != 0 {
			g.overdue <- e.Overdue
		} else {
			reported = true
			g.exited <- e.Exited
		}
	}
	status := <-g.guardian.Exited()
	if status != (Status{}) { // its orphans are now children of this process
		g.guardian.End(unix.SIGKILL)
	}
	if !reported {
		g.exited <- status
	}
	if g.detached.Load() {
		g.guardian.Detach() // what the guardian left behind is a child of this process now
	}
	<-g.guardian.Gone()
}

func (g *guarded) Exited() <-chan Status           { return g.exited }
func (g *guarded) Overdue() <-chan syscall.Signal  { return g.overdue }
func (g *guarded) Gone() <-chan struct{}           { return g.gone }
func (g *guarded) Catches(sig syscall.Signal) bool { return catches(g.pid, sig) }
func (g *guarded) Children() []int                 { return processesWithParent(g.guardian.pid) }

// An order fails only when the guardian has ended, and then so has the command.

func (g *guarded) SetDeadline(d Deadline) { g.orders.Encode(order{Deadline: share(d)}) }

func (g *guarded) End(sig syscall.Signal) { g.orders.Encode(order{Signal: sig, All: true}) }

func (g *guarded) Detach() {
	g.detached.Store(true)
	g.orders.Encode(order{Detach: true})
}

func (g *guarded) Signal(sig syscall.Signal) error {
	g.orders.Encode(order{Signal: sig})
	return ignoreGone(unix.Kill(g.pid, 0)) // fails if the command has changed its user
}
