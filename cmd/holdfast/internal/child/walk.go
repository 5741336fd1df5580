//go:build unix

package child

import (
	"maps"
	"slices"
	"time"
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
	select {
	case s.found <- struct{}{}:
	default:
	}
}

// addReported adds processes to the last snapshot, which then counts as old, so that each PID is
// checked for reuse before a signal.
func (s *scanner) addReported(started map[int]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[int]listedProcess{}
	maps.Copy(all, s.last.byPID)
	for pid, at := range started {
		if all[pid].started < at {
			all[pid] = listedProcess{processID: processID{pid, at}}
		}
	}
	s.last, s.walkedAt = (&snapshot{}).with(all, s.last.isGuardian), time.Now()
}
