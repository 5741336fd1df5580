package child

import (
	"encoding/gob"
	"errors"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// The guardian is a second copy of this program that runs between it and the
// command. Over a socket it receives a startOrder and then orders, and sends back a
// startReport and then events. The end of the socket means that its parent died.

// guardianName is the guardian's argv[0]; argv[1] is the socket's descriptor.
const guardianName = "holdfast-guardian"

type startOrder struct {
	Command  Command
	Deadline sharedDeadline
}

type startReport struct {
	PID     int
	Errno   syscall.Errno
	Overdue bool
}

// order is a signal, a Detach or, without either, a new deadline.
type order struct {
	Signal   syscall.Signal
	All      bool // End instead of Signal
	Detach   bool
	Deadline sharedDeadline
}

// event is a signal that the deadline has caused or, without one, the command's end.
type event struct {
	Overdue syscall.Signal
	Exited  Status
}

// RunGuardian never returns if this process was started as a guardian. A program
// that uses Start must call it first in main.
func RunGuardian() {
	if len(os.Args) != 2 || os.Args[0] != guardianName {
		return
	}
	fd, err := strconv.Atoi(os.Args[1])
	if err != nil {
		os.Exit(1)
	}
	unix.CloseOnExec(fd)
	guard(os.NewFile(uintptr(fd), "parent"))
	syscall.Exit(0) // os.Exit sleeps for a second under the race detector
}

func guard(socket *os.File) {
	relaySignals()
	endRequests := acceptEndRequests()
	in, out := gob.NewDecoder(socket), gob.NewEncoder(socket)
	var start startOrder
	if in.Decode(&start) != nil {
		return
	}
	t, err := startTree(&start.Command, start.Deadline.local())
	if err != nil {
		report := startReport{Errno: unix.EINVAL, Overdue: errors.Is(err, ErrOverdue)}
		errors.As(err, &report.Errno)
		out.Encode(report)
		return
	}
	// The command stays in the parent's process group. The guardian leaves it, to
	// survive a SIGKILL to that group and to get nothing from the terminal.
	unix.Setsid()
	w := watch(t, &start.Command, start.Deadline.local())
	out.Encode(startReport{PID: t.pid})
	go obey(in, w, start.Command.DeathSignal)
	go serveEndRequests(endRequests, t)
	sendEvents(out, w)
}

// sendEvents returns when the job is gone and the parent has been told everything.
func sendEvents(out *gob.Encoder, w *watchdog) {
	for !isClosed(w.Gone()) || len(w.Overdue())+len(w.Exited()) > 0 {
		select {
		case sig := <-w.Overdue():
			out.Encode(event{Overdue: sig})
		case status := <-w.Exited():
			out.Encode(event{Exited: status})
		case <-w.Gone():
		}
	}
}

// obey carries out the parent's orders, and ends the job when the parent dies.
func obey(in *gob.Decoder, w *watchdog, deathSignal syscall.Signal) {
	for {
		var o order
		switch err := in.Decode(&o); {
		case err != nil:
			w.abandon(deathSignal)
			return
		case o.Detach:
			w.Detach()
		case o.Signal == 0:
			w.SetDeadline(o.Deadline.local())
		case o.All:
			w.End(o.Signal)
		default:
			w.Signal(o.Signal)
		}
	}
}

// relaySignals passes signals to the parent, so that `kill $PPID` in the command
// works. Ignored ones stay ignored, for the command too.
func relaySignals() {
	parent := os.Getppid()
	caught := make(chan os.Signal, 8)
	for _, sig := range []syscall.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM} {
		if !signal.Ignored(sig) {
			signal.Notify(caught, sig)
		}
	}
	go func() {
		for sig := range caught {
			if os.Getppid() == parent {
				unix.Kill(parent, sig.(syscall.Signal))
			}
		}
	}()
}
