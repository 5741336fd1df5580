package child

import (
	"encoding/gob"
	"errors"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The guardian is a second copy of this program that runs between it and the
// command. Over a socket it receives a Command and then orders, and sends back a
// startReport and then a Status. The end of the socket means that its parent died.

// guardianName is the guardian's argv[0]; argv[1] is the socket's descriptor.
const guardianName = "holdfast-guardian"

type startReport struct {
	PID   int
	Errno syscall.Errno
}

type order struct {
	Signal syscall.Signal
	All    bool // End instead of Signal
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
	in, out := gob.NewDecoder(socket), gob.NewEncoder(socket)
	var c Command
	if in.Decode(&c) != nil {
		return
	}
	job, err := startTree(&c)
	if err != nil {
		report := startReport{Errno: unix.EINVAL}
		errors.As(err, &report.Errno)
		out.Encode(report)
		return
	}
	// The command stays in the parent's process group. The guardian leaves it, to
	// survive a SIGKILL to that group and to get nothing from the terminal.
	unix.Setsid()
	out.Encode(startReport{PID: job.pid})
	go obey(in, job, &c)
	out.Encode(<-job.Exited())
	<-job.Gone()
}

// obey carries out the parent's orders, and ends the job when the parent dies.
func obey(in *gob.Decoder, job *tree, c *Command) {
	for {
		var o order
		if in.Decode(&o) != nil {
			break
		}
		if o.All {
			job.End(o.Signal)
		} else {
			job.Signal(o.Signal)
		}
	}
	if c.DeathSignal != 0 {
		job.End(c.DeathSignal)
		time.Sleep(c.KillAfter)
		job.End(unix.SIGKILL)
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
