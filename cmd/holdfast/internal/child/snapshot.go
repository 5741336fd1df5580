//go:build unix

package child

import (
	"maps"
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

// snapshot is the known processes of a job, as a forest. It is immutable.
type snapshot struct {
	processTable // isGuardian has an entry for each parent that was checked
	byPID        map[int]listedProcess
	roots        []int     // the command and the orphans
	listedAt     time.Time // each process was seen at this time or later
}

// listing is the result of one scan, of the whole machine or of the job alone.
type listing struct {
	began     time.Time
	before    *snapshot // what was known when it began
	processes []listedProcess
	marked    map[processID]bool // those that belong to the job whatever their parent
}

// merge returns s updated by l. A process joins if it is marked, or listed as the child of one that
// belongs to the job. Scans overlap and end in any order, so a listing removes only processes that
// were known when it began.
func (s *snapshot) merge(l *listing) *snapshot {
	next := &snapshot{byPID: s.jobIn(l), listedAt: l.began}
	for pid, p := range s.byPID {
		listed, ok := next.byPID[pid]
		if l.before.has(p.processID) || (ok && listed.started >= p.started) {
			continue
		}
		next.byPID[pid] = p
		if s.listedAt.Before(next.listedAt) {
			next.listedAt = s.listedAt
		}
	}
	next.link(s)
	return next
}

// jobIn returns the processes of l that belong to the job, by PID. One that has left s since l began
// still counts, because only l may have seen its children.
func (s *snapshot) jobIn(l *listing) map[int]listedProcess {
	var queue []listedProcess
	others := map[int][]listedProcess{} // by parent
	for _, p := range l.processes {
		if s.has(p.processID) || l.before.has(p.processID) || l.marked[p.processID] {
			queue = append(queue, p)
		} else {
			others[p.parent] = append(others[p.parent], p)
		}
	}
	job := map[int]listedProcess{}
	for ; len(queue) > 0; queue = queue[1:] {
		job[queue[0].pid] = queue[0]
		queue = append(queue, others[queue[0].pid]...)
	}
	return job
}

// link builds the forest of a new snapshot, and keeps what previous knows about guardians.
func (s *snapshot) link(previous *snapshot) {
	s.processTable = processTable{children: map[int][]int{}, isGuardian: map[int]bool{}}
	for pid, p := range s.byPID {
		parent, ok := s.byPID[p.parent]
		if !ok {
			s.roots = append(s.roots, pid)
			continue
		}
		s.children[parent.pid] = append(s.children[parent.pid], pid)
		if is, checked := previous.isGuardian[parent.pid]; checked && previous.has(parent.processID) {
			s.isGuardian[parent.pid] = is
		}
	}
}

// withGuardians returns a copy that knows whether these processes are guardians.
func (s *snapshot) withGuardians(checked map[processID]bool) *snapshot {
	next := *s
	next.isGuardian = maps.Clone(s.isGuardian)
	for id, is := range checked {
		if s.has(id) {
			next.isGuardian[id.pid] = is
		}
	}
	return &next
}

func (s *snapshot) has(id processID) bool { return s.byPID[id.pid].processID == id }

func (s *snapshot) isEmpty() bool { return len(s.byPID) == 0 }

// startTimes returns the start time of each process, by PID.
func (s *snapshot) startTimes() map[int]int64 {
	started := map[int]int64{}
	for pid, p := range s.byPID {
		started[pid] = p.started
	}
	return started
}
