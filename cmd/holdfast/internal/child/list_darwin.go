package child

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// listProcesses returns the processes that have not exited: see KERN_PROC in sysctl(3).
func listProcesses() ([]listedProcess, error) { return listByName("kern.proc.all") }

// lookUpProcess is listProcesses for one PID. It waits for no other process.
func lookUpProcess(pid int) ([]listedProcess, error) { return listByName("kern.proc.pid", pid) }

// listGroup is listProcesses for one process group. It waits for no other process.
func listGroup(group int) ([]listedProcess, error) { return listByName("kern.proc.pgrp", group) }

func listByName(name string, args ...int) (list []listedProcess, err error) {
	const zombie = 5 // SZOMB in <sys/proc.h>
	all, err := unix.SysctlKinfoProcSlice(name, args...)
	for i := range all {
		if p := &all[i].Proc; p.P_pid > 0 && p.P_stat != zombie {
			list = append(list, listedProcess{processID{int(p.P_pid), p.P_starttime.Nano()}, int(all[i].Eproc.Ppid)})
		}
	}
	return list, err
}

// hasEnvEntry reports whether a process was started with entry in its environment. The kernel hides
// the environment of other users' processes, and of restricted programs such as /bin/sh.
func hasEnvEntry(pid int, entry string) bool {
	block, _ := unix.SysctlRaw("kern.procargs2", pid) // argc, then the path, arguments and environment as C strings
	return bytes.Contains(block, []byte("\x00"+entry+"\x00"))
}
