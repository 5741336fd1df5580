package supervise

// Signal is a signal's number, below 64.
type Signal int

// These have the same numbers on every system.
const (
	SIGHUP  Signal = 1
	SIGINT  Signal = 2
	SIGQUIT Signal = 3
	SIGKILL Signal = 9
	SIGTERM Signal = 15
)

// AsksToStop reports whether s asks a process to exit. Other signals matter only to a running command.
func (s Signal) AsksToStop() bool { return s == SIGHUP || s == SIGINT || s == SIGQUIT || s == SIGTERM }

// Event is one of the types below.
type Event any

type (
	// Tick is due at Job.NextTick.
	Tick struct{}
	// Signalled is a signal to run. The command has got one from the terminal too.
	Signalled struct {
		Signal       Signal
		FromTerminal bool
	}
	// Contended means that others wait for a key.
	Contended struct{ Key string }
	// HandlerChecked is the result of CheckHandler.
	HandlerChecked struct{ Found bool }
	// Extended means that a lease may have been extended.
	Extended struct{}
	// Lost is the end of one lock.
	Lost struct{ Err error }
	// Overdue is a signal that the deadline has caused.
	Overdue struct{ Signal Signal }
	// Exited is the end of the command. Its descendants may still run.
	Exited struct {
		Code        int    // if Signal is 0
		Signal      Signal // the one that killed it, or 0
		Interrupted bool   // Code says that Ctrl-C ended it
	}
	// Gone means that all processes have exited or were detached. It follows Exited and every Overdue.
	Gone struct{}
	// Released is the result of Release. NotHeld is the error of a lock that had already ended, if any.
	Released struct{ NotHeld error }
)

// Action is one of the types below. They must be carried out in order.
type Action any

type (
	// SignalCommand signals the command, if it still runs.
	SignalCommand struct{ Signal Signal }
	// SignalAll signals every process of the job, in order to end it.
	SignalAll struct{ Signal Signal }
	// SetDeadline replaces the guardian's deadline. Once that has sent SIGTERM, SIGKILL always follows.
	SetDeadline struct{ Deadline Deadline }
	// CheckHandler asks whether the command has a handler for a signal.
	CheckHandler struct{ Signal Signal }
	// Detach stops waiting for the remaining processes. It does nothing once they were all signalled.
	Detach struct{}
	// Warn prints a warning, except with -q.
	Warn struct{ Text string }
	// WarnOfLeftovers names the processes that still run, if there are any, even with -q.
	WarnOfLeftovers struct{ Consequence string }
	// Release releases the locks.
	Release struct{}
	// Exit ends run. Err is its message, and may be nil.
	Exit struct {
		Code int
		Err  error
	}
)

// The exit codes besides the command's own.
const (
	ExitLost       = 76
	ExitMaxHold    = 124
	ExitSignalBase = 128 // plus the signal's number
)
