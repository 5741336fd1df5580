//go:build unix

package child

import (
	"crypto/rand"
	"sync"
	"time"
)

// processID identifies a process although PIDs are reused.
type processID struct {
	pid     int
	started int64 // in the system's own unit
}

// listedProcess is an entry of the system's process list.
type listedProcess struct {
	processID
	parent int
}

// members is the set of a job's processes. A process joins if a listing shows it as the child of a
// member. If its parent exits before that, only the marker in its environment identifies it.
type members struct {
	marker      string
	list        func() ([]listedProcess, error)
	hasEnvEntry func(pid int, entry string) bool
	older       map[processID]bool // the processes that existed before the job
	adopted     sync.Map           // the processIDs that were found in another way

	byPID    map[int]listedProcess // replaced, never changed
	listedAt time.Time             // when the listing of byPID began
}

// newMarker returns an environment entry that is unique to one job. The name is the unique part, so
// that the job of a nested run inherits the outer markers too.
func newMarker() string { return "_HOLDFAST_RUN_JOB_" + rand.Text() + "=1" }

// newMembers returns an empty set. Call it before the job starts.
func newMembers(marker string, list func() ([]listedProcess, error), hasEnvEntry func(int, string) bool) *members {
	m := &members{marker: marker, list: list, hasEnvEntry: hasEnvEntry, older: map[processID]bool{}}
	all, _ := list() // it only shortens searches
	for _, p := range all {
		m.older[p.processID] = true
	}
	return m
}

// addRoots gives an empty set its first processes.
func (m *members) addRoots(roots []listedProcess) {
	m.byPID = map[int]listedProcess{}
	for _, p := range roots {
		m.byPID[p.pid] = p
	}
}

// adopt makes the processes with these PIDs and start times join at the next listing that ends. It
// alone may be called concurrently with other methods.
func (m *members) adopt(started map[int]int64) {
	for pid, at := range started {
		m.adopted.Store(processID{pid, at}, true)
	}
}

// update adds the members' descendants, and removes the members that have exited.
func (m *members) update() { m.refresh(func(processID) bool { return false }) }

// search is update, but also adds the processes that have the marker.
func (m *members) search() {
	m.refresh(func(p processID) bool { return !m.older[p] && m.hasEnvEntry(p.pid, m.marker) })
}

// confirmEmpty reports whether the set is empty and stays so in two searches. One can miss a process
// that forks and exits meanwhile.
func (m *members) confirmEmpty() bool {
	for i := 0; i < 2 && len(m.byPID) == 0; i++ {
		m.search()
	}
	return len(m.byPID) == 0
}

// refresh keeps the set as it is if the listing fails, so that the lock is not released early.
func (m *members) refresh(joins func(processID) bool) {
	var settled []any // this listing shows each of them that still runs
	for id := range m.adopted.Range {
		settled = append(settled, id)
	}
	began := time.Now()
	all, err := m.list()
	if err != nil {
		return
	}
	m.listedAt = began
	var queue []listedProcess
	others := map[int][]listedProcess{} // by parent
	for _, p := range all {
		_, adopted := m.adopted.Load(p.processID)
		if known, ok := m.byPID[p.pid]; (ok && known.started == p.started) || adopted || joins(p.processID) {
			queue = append(queue, p)
		} else {
			others[p.parent] = append(others[p.parent], p)
		}
	}
	for _, id := range settled {
		m.adopted.Delete(id)
	}
	m.byPID = map[int]listedProcess{}
	for ; len(queue) > 0; queue = queue[1:] {
		m.byPID[queue[0].pid] = queue[0]
		queue = append(queue, others[queue[0].pid]...)
	}
}

// table returns the members as a forest. Its roots are the command and the orphans.
func (m *members) table() (t processTable, roots []int) {
	t = processTable{children: map[int][]int{}, isGuardian: map[int]bool{}}
	for pid, p := range m.byPID {
		if _, ok := m.byPID[p.parent]; ok {
			t.children[p.parent] = append(t.children[p.parent], pid)
		} else {
			roots = append(roots, pid)
		}
	}
	return t, roots
}
