package child

import (
	"bytes"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// listProcesses returns the processes that have not exited: see KERN_PROC in sysctl(3).
func listProcesses() ([]listedProcess, error) { return listByName("kern.proc.all") }

// lookUpProcess is listProcesses for one PID. It waits for no other process.
func lookUpProcess(pid int) ([]listedProcess, error) { return listByName("kern.proc.pid", pid) }

// listChildren returns the PIDs of a process's children, and waits for no process. It makes the
// system call of libproc's proc_listchildpids, because sysctl has no such filter.
func listChildren(pid int) (children []int, err error) {
	const listPIDs, byParent = 1, 6 // PROC_INFO_CALL_LISTPIDS and PROC_PPID_ONLY in <sys/proc_info.h>
	const pidSize = 4
	for room := 64; ; room *= 8 {
		pids := make([]int32, room)
		size, _, errno := syscall.Syscall6(syscall.SYS_PROC_INFO, listPIDs, byParent, uintptr(pid), 0, uintptr(unsafe.Pointer(&pids[0])), uintptr(room*pidSize))
		if errno != 0 {
			return nil, errno
		}
		if count := int(size) / pidSize; count < room {
			for _, child := range pids[:count] {
				children = append(children, int(child))
			}
			return children, nil
		}
	}
}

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
