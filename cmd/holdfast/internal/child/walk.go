//go:build unix

package child

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// orWalk returns the result of a scan or, if that has stalled, the processes of the last snapshot and
// their descendants. That walk stalls only for one of them. It has no timeout: a signal would orphan
// that very process, which may be new.
func (s *scanner) orWalk(scanned *snapshot) *snapshot {
	if scanned != nil {
		return scanned
	}
	last, began := s.lastSnapshot(), time.Now()
	found, err := last.walk()
	if err == nil && time.Since(began) > maxSnapshotAge { // it lacks the processes that started while it stalled
		found, err = found.walk()
	}
	if err != nil {
		return s.scan((*members).search)
	}
	s.remember(last, found)
	select {
	case s.walked <- struct{}{}:
	default:
	}
	return found
}

// walk returns the processes of s that still run, and their descendants. The result is as old as s.
func (s *snapshot) walk() (*snapshot, error) {
	partial, err := listSubtrees(slices.Collect(maps.Keys(s.byPID)))
	m := &members{byPID: s.byPID, list: func() ([]listedProcess, error) { return partial, nil }}
	m.update()
	return (&snapshot{listedAt: s.listedAt}).with(m.byPID, s.isGuardian), err
}

// listSubtrees lists these processes and their descendants, and waits for no other process.
func listSubtrees(queue []int) (all []listedProcess, err error) {
	for seen := map[int]bool{}; len(queue) > 0; queue = queue[1:] {
		pid := queue[0]
		if seen[pid] {
			continue
		}
		seen[pid] = true
		found, err := lookUpJobProcess(pid)
		if err != nil {
			return nil, err
		}
		children, err := listJobChildren(pid)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
		queue = append(queue, children...)
	}
	return all, nil
}

// follow adds the new children of the known processes, from the first walk until done is closed. A
// signal in a stall starts the job's cleanup, whose processes no listing may see before they are orphans.
func (s *scanner) follow(done <-chan struct{}) {
	var due <-chan time.Time
	for pause := minPollPause; ; due = time.After(pause) {
		select {
		case <-s.walked:
			pause = minPollPause
		case <-due:
			pause = min(2*pause, maxPollPause)
			for _, p := range s.forgetExited().byPID {
				s.admitChildren(p.processID)
			}
		case <-done:
			return
		}
	}
}

// forgetExited removes the processes whose PIDs are free from the last snapshot. It waits for no process.
func (s *scanner) forgetExited() *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := maps.Clone(s.last.byPID)
	for pid := range running {
		if unix.Kill(pid, 0) == unix.ESRCH {
			delete(running, pid)
		}
	}
	if len(running) < len(s.last.byPID) {
		s.last = (&snapshot{listedAt: s.last.listedAt}).with(running, s.last.isGuardian)
	}
	return s.last
}

// admitChildren does not wait, because a child that hangs in its exec must not hide the next one.
func (s *scanner) admitChildren(parent processID) {
	children, _ := listJobChildren(parent.pid) // after such an error, signals wait for the listing
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range children {
		if _, known := s.last.byPID[pid]; !known && !s.admitting[pid] {
			s.admitting[pid] = true
			go s.admit(parent, pid) // one per process, and it ends with the lookup
		}
	}
}

// admit makes a child known, even if its parent exits while the lookup stalls.
func (s *scanner) admit(parent processID, pid int) {
	var found []listedProcess
	runs, lookupEnded := mayStillRun(parent)
	if runs { // otherwise its PID may have been reused
		found, _ = lookUpJobProcess(pid)
	}
	for _, p := range found {
		s.remember(nil, &snapshot{byPID: map[int]listedProcess{pid: p}})
		s.admitChildren(p.processID)
	}
	<-lookupEnded // or each round would start another for a child that the parent cannot reap
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.admitting, pid)
}

// mayStillRun is isStillRunning, but does not wait for a process that hangs in an exec.
func mayStillRun(id processID) (runs bool, lookupEnded <-chan struct{}) {
	result, ended := make(chan bool, 1), make(chan struct{})
	go func() { // it ends with the lookup
		defer close(ended)
		result <- isStillRunning(id)
	}()
	select {
	case runs = <-result:
		return runs, ended
	case <-time.After(maxSnapshotAge):
		return true, ended
	}
}

// admittedSince reports whether a listing that began at t may lack a process that follow has seen.
func (s *scanner) admittedSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.admitting) > 0 || t.Before(s.walkedAt)
}

// remember makes the found processes members. They replace the last snapshot if that is still old, and
// are otherwise added to it.
func (s *scanner) remember(old, found *snapshot) {
	s.members.adopt(found.startTimes())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != old {
		found = s.last.with(found.byPID, s.last.isGuardian)
	}
	s.last, s.walkedAt = found, time.Now()
}
