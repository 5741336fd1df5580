//go:build linux && !maclogic

package child

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

var replaceIsFree = func() func(*testing.T, func(int) (bool, error)) {
	original := isPIDFree
	probe := func(pid int) (bool, error) { return original(pid), nil }
	isPIDFree = func(pid int) bool {
		free, _ := probe(pid)
		return free
	}
	return replaceable(&probe)
}()

// hangingParent is a simulated process table, in which the lookups of one known PID wait for resume.
type hangingParent struct {
	*scanner
	resumed chan struct{}

	mu        sync.Mutex
	processes map[int]listedProcess
	failing   int // the PID whose lookups fail
}

const parentPID, childPID, grandchildPID = 1 << 30, 1<<30 + 1, 1<<30 + 2

// followHangingParent follows a job whose one known process has start time 1.
func followHangingParent(t *testing.T) *hangingParent {
	parent := listedProcess{processID{parentPID, 1}, 1}
	h := &hangingParent{resumed: make(chan struct{}), processes: map[int]listedProcess{parentPID: parent}}
	replaceLookup(t, h.lookUp)
	replaceChildren(t, h.children)
	replaceIsFree(t, func(pid int) (bool, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		_, used := h.processes[pid]
		return !used, nil
	})
	m := &members{}
	m.addRoots([]listedProcess{parent})
	h.scanner = newScanner(m)
	done := make(chan struct{})
	t.Cleanup(func() { close(done) })
	h.walked <- struct{}{}
	go h.follow(done)
	return h
}

func (h *hangingParent) lookUp(pid int) ([]listedProcess, error) {
	if pid == parentPID {
		<-h.resumed
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if pid == h.failing {
		return nil, errors.New("no memory")
	}
	if p, ok := h.processes[pid]; ok {
		return []listedProcess{p}, nil
	}
	return nil, nil
}

func (h *hangingParent) children(parent int) (pids []int, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for pid, p := range h.processes {
		if p.parent == parent {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// change changes the table, and lets a few rounds pass.
func (h *hangingParent) change(f func()) {
	h.mu.Lock()
	f()
	h.mu.Unlock()
	time.Sleep(4 * maxPollPause)
}

func (h *hangingParent) start(pid, parent int, started int64) {
	h.change(func() { h.processes[pid] = listedProcess{processID{pid, started}, parent} })
}

func (h *hangingParent) exit(pid int) {
	h.change(func() { h.remove(pid) })
}

func (h *hangingParent) remove(pid int) {
	delete(h.processes, pid)
	for _, p := range h.processes {
		if p.parent == pid {
			h.processes[p.pid] = listedProcess{p.processID, 1}
		}
	}
}

// resume ends the hang, and checks which PIDs are known afterwards.
func (h *hangingParent) resume(t *testing.T, want ...int) {
	t.Helper()
	h.change(func() { close(h.resumed) })
	h.wantKnown(t, want...)
}

func (h *hangingParent) wantKnown(t *testing.T, want ...int) {
	t.Helper()
	if known := slices.Sorted(maps.Keys(h.lastSnapshot().byPID)); !slices.Equal(known, want) {
		t.Errorf("the known PIDs are %v, want %v", known, want)
	}
}

func TestHangingParentHidesNoDescendant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.start(childPID, parentPID, 2)
		h.start(grandchildPID, childPID, 3)
		h.exit(childPID)
		if !h.admittedSince(time.Now()) {
			t.Error("the job can count as gone during the hang")
		}
		h.resume(t, parentPID, grandchildPID)
	})
}

func TestChildIsKeptIfItsParentExitsAfterHanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.start(childPID, parentPID, 2)
		h.exit(parentPID)
		h.resume(t, childPID)
	})
}

func TestDescendantsOfAHangingStrangerAreNeverKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.start(parentPID, 1, 2)
		h.start(childPID, parentPID, 3)
		h.start(grandchildPID, childPID, 4)
		if known := h.lastSnapshot().byPID; len(known) != 1 {
			t.Errorf("during the hang: %v are known", known)
		}
		h.resume(t)
	})
}

func TestFailedLookupIsRepeatedWhileTheParentHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.change(func() { h.failing = childPID })
		h.start(childPID, parentPID, 2)
		h.change(func() { h.failing = 0 })
		h.start(grandchildPID, childPID, 3)
		h.exit(childPID)
		h.resume(t, parentPID, grandchildPID)
	})
}

func TestPIDReusedInTheJobIsFollowedWhileTheParentHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const worker = grandchildPID + 1
		h := followHangingParent(t)
		h.start(childPID, parentPID, 2)
		h.start(grandchildPID, childPID, 3)
		h.exit(grandchildPID)
		h.start(grandchildPID, childPID, 4)
		h.start(worker, grandchildPID, 5)
		h.exit(grandchildPID)
		h.resume(t, parentPID, childPID, worker)
	})
}

// reuse gives a PID to a stranger that has a child, both between two rounds.
func (h *hangingParent) reuse(pid, child int) {
	h.change(func() {
		h.remove(pid)
		h.processes[pid] = listedProcess{processID{pid, 8}, 1}
		h.processes[child] = listedProcess{processID{child, 9}, pid}
	})
}

func TestParentIsCheckedAgainForALaterChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.start(childPID, parentPID, 2)
		h.resume(t, parentPID, childPID)
		h.reuse(parentPID, childPID+1)
		h.wantKnown(t, childPID)
	})
}

func TestStrangerWithThePIDOfAFollowedChildAddsNoProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.start(childPID, parentPID, 2)
		h.reuse(childPID, grandchildPID)
		h.resume(t, parentPID)
	})
}

func TestFailedReuseCheckIsRepeated(t *testing.T) {
	for started, want := range map[int64][]int{1: {parentPID, childPID}, 2: nil} {
		synctest.Test(t, func(t *testing.T) {
			h := followHangingParent(t)
			h.change(func() { h.failing = parentPID })
			h.start(parentPID, 1, started)
			h.start(childPID, parentPID, 3)
			h.resume(t, parentPID)
			h.change(func() { h.failing = 0 })
			if known := slices.Sorted(maps.Keys(h.lastSnapshot().byPID)); !slices.Equal(known, want) {
				t.Errorf("parent started at %d: the known PIDs are %v, want %v", started, known, want)
			}
		})
	}
}

// They must be known in time for SIGSTOP. A chain of parents up to this process shows that no PID was reused.
func TestChildrenOfAHangingDescendantAreKnownAtOnce(t *testing.T) {
	const commandPID = parentPID - 1
	for orphaned, wantKnown := range map[int]bool{0: true, parentPID: false, commandPID: false} {
		synctest.Test(t, func(t *testing.T) {
			h := followHangingParent(t)
			defer close(h.resumed)
			chain := map[int]listedProcess{
				commandPID: {processID{commandPID, 1}, unix.Getpid()},
				parentPID:  {processID{parentPID, 1}, commandPID},
			}
			h.remember(nil, &snapshot{byPID: chain})
			h.change(func() {
				maps.Copy(h.processes, chain)
				if orphaned != 0 {
					h.processes[orphaned] = listedProcess{processID{orphaned, 1}, 1}
				}
			})
			h.start(childPID, parentPID, 2)
			if _, known := h.lastSnapshot().byPID[childPID]; known != wantKnown {
				t.Errorf("with orphan %d: the child is known: %t", orphaned, known)
			}
		})
	}
}

func TestFailingReuseCheckEndsWithTheParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		h.change(func() { h.failing = parentPID })
		h.start(childPID, parentPID, 2)
		h.resume(t, parentPID)
		h.exit(parentPID)
		h.wantKnown(t, childPID)
	})
}
