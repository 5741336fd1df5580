// Package child runs one command as a child process, forwards signals to it, and waits until it and
// all its descendants have exited.
//
// The command stays in this process's process group, as with sudo, env or nice, so pipelines,
// Ctrl-Z, fg and terminal input work as if it had been started directly. Signals from the terminal
// (Ctrl-C, Ctrl-\) reach both processes, so they must not be forwarded: see FromTerminal.
//
// On Unix a guardian process runs between the two. It waits for the command's descendants and signals
// them without a process group, even after this process has been killed. It also enforces the
// command's Deadline, which therefore applies while this process is stopped. On Linux it is their
// subreaper (processTree). Elsewhere it polls the process list (polledTree), and only the list_*.go
// files depend on the system. The build tag maclogic selects that logic on Linux, for tests.
//
// On Windows a job object holds the processes, so starting one with CREATE_BREAKAWAY_FROM_JOB fails.
// If Windows refuses the job object, only the command is tracked. Killing holdfast run kills the job,
// except with --on-lost ignore. Ctrl-C reaches the command through the console, and once that has
// exited, the remaining processes are killed after --kill-after.
//
// On macOS a process is missed if its parent exits between two listings, and it clears its environment
// or is a system program such as /bin/sh. It also survives if the guardian is killed together with run.
//
// # Fallbacks on Linux
//
// Without CONFIG_PROC_CHILDREN the guardian scans all of /proc, which is slow and misses hidden
// processes. Without a subreaper it polls, as on macOS. Without /proc only the command is tracked,
// and cannot be ended while run is stopped. QEMU's user emulation may refuse a subreaper. If hidepid
// hides both a process and its children, those are signalled only once their parent has exited, perhaps
// only with SIGKILL.
//
// # Stalled listings on macOS
//
// Listing the processes can stall, for example while any program on the machine is starting from a
// network volume that hangs. If holdfast run has to signal the job meanwhile, it waits up to a second
// for the listing, and then signals the processes that it already knows and their descendants. A
// process can be missed, and outlast the lock, if its parent exits before run has seen it, as in
// "(worker &)". Before SIGKILL, run stops the known processes with SIGSTOP, and waits for the listing
// for up to a fortieth of the lease, at most 0.5 s. It releases only after a listing has shown that
// the job is gone.
//
// The program that hangs while starting may be part of the job. A signal could then end its parent,
// and run would lose track of it. So run holds back all signals until that program has started. When
// SIGKILL is due, the known processes still get SIGSTOP on time. A process that started during the
// stall, or that fg resumes, can run until the stall ends, and outlast the lock.
//
// If a process of the job hangs while starting after a signal, for example in a cleanup, run follows
// no new process until it resumes. One whose parent exits meanwhile is missed, and outlasts the lock,
// if it clears its environment or is a system program.
//
// If the guardian is killed during a stall, run kills the processes that it has found itself, those
// that the guardian reported when the command exited, and their descendants. An orphan that only the
// guardian had seen runs until the stall ends, or is missed if it clears its environment or is a
// system program.
package child
