package child

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/prometheus/procfs"
)

// listProcesses returns the processes that have not exited.
func listProcesses() (list []listedProcess, err error) {
	if !procUsable() {
		return nil, errNoProc
	}
	all, err := procfs.AllProcs()
	return describeRunning(all...), err
}

// lookUpProcess is listProcesses for one PID.
func lookUpProcess(pid int) ([]listedProcess, error) {
	if !procUsable() {
		return nil, errNoProc
	}
	p, err := procfs.NewProc(pid)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return describeRunning(p), nil
}

// listChildren returns the PIDs of a process's children.
func listChildren(pid int) ([]int, error) { return processesWithParent(pid), nil }

func describeRunning(all ...procfs.Proc) (list []listedProcess) {
	for _, p := range all {
		// A process whose main thread has exited is shown as a zombie too.
		if stat, err := p.Stat(); err == nil && (stat.State != "Z" || stat.NumThreads > 1) {
			list = append(list, listedProcess{processID{p.PID, int64(stat.Starttime)}, stat.PPID})
		}
	}
	return list
}

// hasEnvEntry reports whether a process was started with entry in its environment.
func hasEnvEntry(pid int, entry string) bool {
	block, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return bytes.Contains(append([]byte{0}, block...), []byte("\x00"+entry+"\x00"))
}
