package child

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// readSubtrees returns a snapshot of pids and their descendants.
func readSubtrees(childrenOf childLister, pids []int) processTable {
	t := processTable{children: map[int][]int{}, isGuardian: map[int]bool{}}
	for queue := slices.Clone(pids); len(queue) > 0; queue = queue[1:] {
		pid := queue[0]
		comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		t.isGuardian[pid] = string(comm) == guardianComm+"\n"
		t.children[pid] = childrenOf(pid)
		queue = append(queue, t.children[pid]...)
	}
	return t
}

// childLister returns the children of a process.
type childLister func(pid int) []int

// newChildLister returns the fastest childLister that this system allows. Use it for one walk only.
func newChildLister() childLister {
	switch {
	case !procUsable():
		return func(int) []int { return nil }
	case !hasChildrenFiles():
		return scanAllProcesses()
	}
	scan := sync.OnceValue(scanAllProcesses)
	return func(pid int) []int {
		if isScanFaster(pid) {
			return scan()(pid)
		}
		return readChildren(pid)
	}
}

// manyThreads is the number of threads above which reading a file for each takes milliseconds.
const manyThreads = 128

// isScanFaster reports whether pid has more threads than the host has processes, and a scan would
// find all its children.
func isScanFaster(pid int) bool {
	threads := countEntries(fmt.Sprintf("/proc/%d/task", pid))
	return threads > manyThreads && threads > countEntries("/proc") && !hidepidApplies()
}

// countEntries returns about how many subdirectories dir has, without reading it.
func countEntries(dir string) int {
	var stat unix.Stat_t
	_ = unix.Stat(dir, &stat)
	return int(stat.Nlink)
}

// isHidden reports whether a process exists, but /proc does not let this one read about it.
func isHidden(pid int) bool {
	_, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	return err != nil && syscall.Kill(pid, 0) != syscall.ESRCH
}

// hasChildrenFiles reports whether the kernel was built with CONFIG_PROC_CHILDREN.
func hasChildrenFiles() bool {
	return fileExists(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()))
}

// readChildren lists the children of pid, including those that hidepid hides. It finds none if pid
// itself is hidden.
func readChildren(pid int) []int {
	children := appendChildren(nil, pid)
	if len(children) > 0 { // the kernel can skip a child if a sibling is reaped during the read
		children = appendChildren(children, pid)
	}
	slices.Sort(children)
	return slices.Compact(children)
}

// appendChildren appends the children of each thread of pid.
func appendChildren(children []int, pid int) []int {
	dir := fmt.Sprintf("/proc/%d/task/", pid)
	threads, _ := os.ReadDir(dir)
	for _, thread := range threads {
		list, _ := os.ReadFile(dir + thread.Name() + "/children")
		for field := range bytes.FieldsSeq(list) {
			if child, err := strconv.Atoi(string(field)); err == nil && child > 0 {
				children = append(children, child)
			}
		}
	}
	return children
}

// scanAllProcesses reads the parent of every process that /proc shows. That is slow on a large host.
func scanAllProcesses() childLister {
	children := map[int][]int{}
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if stat, err := p.Stat(); err == nil {
			children[stat.PPID] = append(children[stat.PPID], p.PID)
		}
	}
	return func(pid int) []int { return children[pid] }
}

// processesWithParent lists the children of ppid.
func processesWithParent(ppid int) []int { return newChildLister()(ppid) }

// hidepidApplies reports whether /proc is mounted with hidepid, and this process is not exempt.
func hidepidApplies() bool {
	var options map[string]string
	mounts, _ := procfs.GetMounts()
	for _, m := range mounts {
		if m.MountPoint == "/proc" { // the last one covers the others
			options = m.SuperOptions
		}
	}
	exempt, _ := strconv.Atoi(options["gid"])
	groups, _ := os.Getgroups()
	isExempt := options["hidepid"] != "ptraceable" && (os.Getegid() == exempt || slices.Contains(groups, exempt))
	return options["hidepid"] != "" && !isExempt && !mayTraceAll()
}

// mayTraceAll reports whether this process has CAP_SYS_PTRACE, which exempts it from hidepid.
func mayTraceAll() bool {
	var caps [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &caps[0])
	return err == nil && caps[0].Effective&(1<<unix.CAP_SYS_PTRACE) != 0
}

// procUsable reports whether /proc is mounted and shows this PID namespace.
func procUsable() bool {
	self, err := procfs.Self()
	return err == nil && self.PID == os.Getpid()
}

// hasHandler reports whether a process has a handler for sig, or true if that is unknown.
func hasHandler(pid int, sig syscall.Signal) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || statusHasHandler(status, sig)
}

// statusHasHandler reports whether the SigCgt mask in a /proc/PID/status file includes sig, or true
// if there is no mask. Package procfs does not parse this field.
func statusHasHandler(status []byte, sig syscall.Signal) bool {
	_, mask, _ := bytes.Cut(status, []byte("\nSigCgt:\t"))
	mask, _, _ = bytes.Cut(mask, []byte("\n"))
	handlers, err := strconv.ParseUint(string(mask), 16, 64)
	return err != nil || handlers>>(sig-1)&1 == 1
}
