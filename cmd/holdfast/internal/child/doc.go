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
// On Windows a job object holds the processes.
package child
