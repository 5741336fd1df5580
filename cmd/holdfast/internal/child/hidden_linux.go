package child

import (
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// With hidepid, /proc does not list the children of a process that it hides. This process adopts them
// when their parent has exited, but that can take long, or the parent may be another user's. So a walk
// that meets a hidden process is repeated after a scan of all processes. The scan is slow on a large
// host, and runs without the mutex so that it delays no signal.

// scanState is guarded by processTree.mu.
type scanState struct{ wanted, running bool }

// watchForHidden returns a childLister that requests a scan if it meets a hidden process. Call it with p.mu held.
func (p *processTree) watchForHidden(childrenOf childLister) childLister {
	return func(pid int) []int {
		if !p.scan.wanted && isHidden(pid) && procUsable() && hasChildrenFiles() {
			p.scan.wanted = true
			if !p.scan.running {
				p.scan.running = true
				go p.scanAndSignal()
			}
		}
		return childrenOf(pid)
	}
}

// scanAndSignal sends endSignal to the processes that only a scan finds, until no further scan is wanted.
func (p *processTree) scanAndSignal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.scan.wanted {
		p.scan.wanted = false
		p.mu.Unlock()
		scanned := scanAllProcesses()
		p.mu.Lock()
		childrenOf := p.listerAfterScan(scanned)
		p.signalSubtreesLocked(childrenOf, true)
	}
	p.scan.running = false
}

// listerAfterScan returns the childLister for the repeated walk. Like the first, it spares what a cleanup
// handler has started. Call it with p.mu held.
func (p *processTree) listerAfterScan(scanned childLister) childLister {
	return func(pid int) []int {
		children := readChildren(pid)
		if isHidden(pid) {
			children = slices.DeleteFunc(slices.Clone(scanned(pid)), func(child int) bool { return statOf(child).PPID != pid }) // its PID may be reused
		}
		return slices.DeleteFunc(children, func(child int) bool { return p.mayBeCleanup(pid, child) })
	}
}

// mayBeCleanup reports whether parent may have started child in response to endSignal. A hidden child
// has no start time, but the first walk would have signalled it if it had existed then, unless it is an orphan.
func (p *processTree) mayBeCleanup(parent, child int) bool {
	if p.endSignal == unix.SIGKILL || p.signalled[child] || (!p.signalled[parent] && parent != unix.Getpid()) {
		return false
	}
	start := statOf(child).Starttime
	return (start == 0 && parent != unix.Getpid()) || start >= p.signalledAt
}

// statOf returns the status of a process, or the zero value if it is hidden or gone.
func statOf(pid int) (stat procfs.ProcStat) {
	if p, err := procfs.NewProc(pid); err == nil {
		stat, _ = p.Stat()
	}
	return stat
}

// ticksSinceBoot returns the time in the unit of ProcStat.Starttime.
func ticksSinceBoot() uint64 {
	const ticksPerSecond = 100 // USER_HZ
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	return uint64(now.Nano() / (1e9 / ticksPerSecond))
}
