// Package child runs one command as a child process of this one, passes
// signals on to it and waits until it, and all that it started, is gone.
//
// The command stays in this process's own process group, as with sudo, env or
// nice: pipelines, Ctrl-Z, fg and reading from the terminal work as if it had
// been started directly. What the terminal sends (Ctrl-C, Ctrl-\) reaches both
// at once, so it must not be passed on a second time: see FromTerminal.
//
// On Linux a guardian process sits between the two. It is the subreaper of the
// command's descendants, so it can wait for them and signal them without a process
// group, even after this process has been killed. It also enforces the command's
// Deadline, which therefore holds while this process is stopped.
package child
