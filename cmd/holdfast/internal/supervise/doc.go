// Package supervise decides what holdfast run does from the start of its command to its own exit.
//
// It is pure: Job.Step takes an Event with the time and the state of the leases, and returns Actions.
// The caller connects those to package child and the lock client. What a platform can do is a value,
// so the tests enumerate the orders of events for Unix and Windows on any system.
//
// The guardian enforces the last Deadline by itself, so a job ends in time even if no Step runs.
// job.go has the phases, and termination.go the reasons for which the deadline ends a job.
//
// # Phases
//
// A job is the command and all its descendants. Its locks are kept in every phase before releasing,
// unless they are lost. From any earlier phase it goes to awaitingLease once no process is left, or if
// every lock is lost and processes survive SIGKILL for 5 s. If processes outlive the command, the phase
// after 100 ms of settling depends on the system and the flags:
//
//   - By default it is waiting. With --release-on-exit, it is detaching if the command ended unasked.
//   - If the command was asked to stop, its processes are never left alone. The phase is waiting on
//     Unix, and on Windows grace, which ends by killing them. A command that yields to waiters
//     under --release-on-exit gets grace too, without settling. If the command died of a
//     forwarded signal, the remaining processes get the same signal. After a SIGTERM to all of them,
//     the phase is waiting.
//   - If a signal such as SIGKILL has crashed the command under --release-on-exit, the processes get
//     SIGTERM and then SIGKILL, in the phase waiting.
package supervise
