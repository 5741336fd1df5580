package child

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"github.com/prometheus/procfs"
)

// processesWithParent lists the children of ppid.
func processesWithParent(ppid int) []int { return childrenByParent()[ppid] }

// withDescendants appends the descendants of pids, parents before their children.
func withDescendants(pids []int) []int {
	children := childrenByParent()
	for i := 0; i < len(pids); i++ {
		pids = append(pids, children[pids[i]]...)
		delete(children, pids[i])
	}
	return pids
}

// childrenByParent is empty without a usable /proc.
func childrenByParent() map[int][]int {
	if !procUsable() {
		return nil
	}
	all, _ := procfs.AllProcs()
	children := make(map[int][]int)
	for _, p := range all {
		if stat, err := p.Stat(); err == nil {
			children[stat.PPID] = append(children[stat.PPID], p.PID)
		}
	}
	return children
}

// procUsable reports whether /proc is mounted and shows this PID namespace.
func procUsable() bool {
	self, err := procfs.Self()
	return err == nil && self.PID == os.Getpid()
}

// catches reports whether a process has a handler for sig; true if that is unknown.
func catches(pid int, sig syscall.Signal) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || caught(status, sig)
}

// caught reads from the text of a status file whether the process has a handler for sig;
// true if it does not say. Package procfs does not parse this field.
func caught(status []byte, sig syscall.Signal) bool {
	_, mask, _ := bytes.Cut(status, []byte("\nSigCgt:\t"))
	mask, _, _ = bytes.Cut(mask, []byte("\n"))
	handlers, err := strconv.ParseUint(string(mask), 16, 64)
	return err != nil || handlers>>(sig-1)&1 == 1
}
