package child

import (
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// A job may contain another run, with a guardian and a job of its own. If all of them were
// signalled, the inner job would get the signal directly, then from the inner run, which
// forwards it, and again when the inner lock is lost in the same outage. So an outer
// guardian signals neither the inner run nor its job. It asks the inner guardian to End the
// job, and that one sends each signal once, whoever asks. SIGKILL is never delegated: the
// outer deadline does not depend on the inner guardian.

// guardianComm is the process name of a guardian that accepts such requests. It must not
// contain "holdfast", or `pkill holdfast` would kill the guardian together with its parent.
const guardianComm = "hf-guardian"

// endRequestBase + n is the real-time signal that requests End(n). Like guardianComm, it is
// shared with other versions of this program.
const endRequestBase syscall.Signal = 40

// acceptEndRequests returns the requests of outer guardians. Call it before the job starts.
func acceptEndRequests() <-chan os.Signal {
	requests := make(chan os.Signal, 8)
	for _, sig := range []syscall.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM} {
		signal.Notify(requests, endRequestBase+sig)
	}
	_ = os.WriteFile("/proc/self/comm", []byte(guardianComm), 0) // without the name, the job is signalled directly
	return requests
}

// serveEndRequests runs until the guardian exits.
func serveEndRequests(requests <-chan os.Signal, t *tree) {
	for request := range requests {
		t.end(request.(syscall.Signal)-endRequestBase, true)
	}
}

// isRun reports whether pid is a run whose job has started. One that still waits for its
// lock has no guardian, and is signalled like any other process.
func (t processTable) isRun(pid int) bool {
	return slices.ContainsFunc(t.children[pid], func(child int) bool { return t.guardians[child] })
}
