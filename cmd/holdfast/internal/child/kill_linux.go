package child

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// kill sends SIGKILL to the processes that are known, and then to those that a search finds. The lease
// is about to expire, so it does not take p.mu, which a snapshot may hold for long.
func (p *processTree) kill() {
	p.Signal(unix.SIGKILL)
	p.known.killAll()
	search := func() { killDescendants(newChildLister(), map[int]bool{}) }
	p.unlessGone(search)
	go func() { // a search can miss the children of a dying process, which move from thread to thread
		for pause := time.Millisecond; pause < time.Second; pause *= 2 {
			select {
			case <-time.After(pause):
				p.unlessGone(search)
			case <-p.gone:
				return
			}
		}
	}()
}

// killDescendants sends SIGKILL to this process's descendants, except the subtrees in killed, and adds
// them to killed. Listing a process's children can take long, so it is killed first. This process may
// then adopt them, so every round lists its own children again.
func killDescendants(childrenOf childLister, killed map[int]bool) {
	var parents []int
	for {
		var found []int
		for _, parent := range append(parents, unix.Getpid()) {
			for _, pid := range childrenOf(parent) {
				if !killed[pid] {
					killed[pid] = true
					unix.Kill(pid, unix.SIGKILL)
					found = append(found, pid)
				}
			}
		}
		if len(found) == 0 {
			return
		}
		parents = found
	}
}

// knownProcesses holds the processes that snapshots have found. It uses pidfds, because a PID may be
// reused before SIGKILL is due. A process that gets none, as before Linux 5.3, is left to the search.
type knownProcesses struct {
	mu     sync.Mutex
	pids   map[int]bool
	pidfds []int // parents first
}

// remembering returns a childLister that adds what childrenOf finds.
func (k *knownProcesses) remembering(childrenOf childLister) childLister {
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	return func(parent int) []int {
		children := childrenOf(parent)
		for _, pid := range children {
			k.add(pid, files.Cur/2) // the search needs descriptors too
		}
		return children
	}
}

func (k *knownProcesses) add(pid int, limit uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.pids[pid] || uint64(len(k.pidfds)) >= limit {
		return
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	if k.pids == nil {
		k.pids = map[int]bool{}
	}
	k.pids[pid] = true
	k.pidfds = append(k.pidfds, fd)
}

func (k *knownProcesses) killAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, fd := range k.pidfds {
		unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		unix.Close(fd)
	}
	k.pidfds = nil
}
