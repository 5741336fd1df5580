//go:build unix

package child

import (
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// A job may contain a nested holdfast run, with its own guardian and job. If all of these processes
// were signalled, the inner job would get the signal three times: directly, forwarded by the inner
// run, and when the inner lock is lost in the same outage. So an outer guardian signals neither the
// inner run nor its job. It asks the inner guardian to signal the job, and that guardian sends each
// signal only once. SIGKILL is never delegated, so the outer deadline does not depend on the inner
// guardian.

// carriers maps each signal that can be delegated to the signal that asks a guardian to send it.
type carriers map[syscall.Signal]syscall.Signal

// portableCarriers are signals for which a guardian has no other use. macOS has no real-time signals.
var portableCarriers = carriers{unix.SIGHUP: unix.SIGXFSZ, unix.SIGINT: unix.SIGXCPU, unix.SIGQUIT: unix.SIGIO, unix.SIGTERM: unix.SIGVTALRM}

// catchDelegatedSignals returns a channel of the carriers that outer guardians send. Call it
// before the job starts.
func catchDelegatedSignals(how tracking) <-chan os.Signal {
	requests := make(chan os.Signal, 8)
	for _, carrier := range how.carriers {
		signal.Notify(requests, carrier)
	}
	if how.announce != nil {
		how.announce()
	}
	return requests
}

// serveDelegatedSignals sends each delegated signal to the job, until the guardian exits.
func serveDelegatedSignals(requests <-chan os.Signal, c carriers, t tree) {
	for request := range requests {
		for sig, carrier := range c {
			if carrier == request {
				t.signalAll(sig, true)
			}
		}
	}
}

// processTable is a snapshot of some processes and their descendants.
type processTable struct {
	children   map[int][]int // by parent PID
	isGuardian map[int]bool
}

// isNestedRun reports whether pid is a holdfast run whose job has started. A run that still waits
// for its lock has no guardian, and is signalled like any other process.
func (t processTable) isNestedRun(pid int) bool {
	return slices.ContainsFunc(t.children[pid], func(child int) bool { return t.isGuardian[child] })
}
