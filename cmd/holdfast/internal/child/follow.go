//go:build unix

package child

import (
	"maps"
	"os"
	"slices"
	"time"
)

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
			for _, p := range s.forget(hasExited).byPID {
				s.admitChildren(p.processID, nil)
			}
		case <-done:
			return
		}
	}
}

// hasExited waits for no process, but does not notice that a PID was reused.
func hasExited(id processID) bool { return isPIDFree(id.pid) }

// forget removes the matching processes from the last snapshot.
func (s *scanner) forget(matches func(processID) bool) *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := maps.Clone(s.last.byPID)
	maps.DeleteFunc(kept, func(_ int, p listedProcess) bool { return matches(p.processID) })
	if len(kept) < len(s.last.byPID) {
		s.last = (&snapshot{listedAt: s.last.listedAt}).with(kept, s.last.isGuardian)
	}
	return s.last
}

// admitChildren does not wait, because a child that hangs in its exec must not hide the next one.
// If the parent is not known yet, ancestors are the checks that its own admission waits for.
func (s *scanner) admitChildren(parent processID, ancestors []*reuseCheck) {
	children, _ := listJobChildren(parent.pid) // after such an error, signals wait for the listing
	last := s.lastSnapshot()
	children = slices.DeleteFunc(children, last.has)
	needsCheck := len(children) > 0 && !last.isOwnDescendant(parent.pid)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range children {
		if !s.admitting[pid] {
			s.admitting[pid] = true
			checks := slices.Clone(ancestors)
			if needsCheck {
				checks = append(checks, s.checkReuseLocked(parent))
			}
			go s.admit(pid, checks) // one per process, and it ends with the lookups
		}
	}
}

func (s *snapshot) has(pid int) bool {
	_, known := s.byPID[pid]
	return known
}

// isOwnDescendant reports whether the known parents of pid still lead to this process. It then
// belongs to the job even if the PID was reused. Unlike a lookup, this waits for no process.
func (s *snapshot) isOwnDescendant(pid int) bool {
	for range len(s.byPID) { // reused PIDs can form a cycle
		p, known := s.byPID[pid]
		if !known {
			return false
		}
		if siblings, _ := listJobChildren(p.parent); !slices.Contains(siblings, pid) {
			return false
		}
		if p.parent == os.Getpid() {
			return true
		}
		pid = p.parent
	}
	return false
}

// admit makes a child known unless the PID of an ancestor was reused, even if they exit meanwhile.
// While one of them hangs in an exec, it only follows the child's descendants.
func (s *scanner) admit(pid int, ancestors []*reuseCheck) {
	defer s.endAdmission(pid)
	found, _ := lookUpJobProcess(pid) // after an error, the next round tries again
	if len(found) == 0 {
		return
	}
	child := found[0]
	for _, check := range ancestors {
		for pause := minPollPause; !check.endsWithin(pause); pause = min(2*pause, maxPollPause) {
			if hasExited(child.processID) {
				return
			}
			s.admitChildren(child.processID, ancestors)
		}
		if check.reused {
			return
		}
	}
	s.remember(nil, &snapshot{byPID: map[int]listedProcess{pid: child}})
	s.admitChildren(child.processID, nil)
}

func (s *scanner) endAdmission(pid int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.admitting, pid)
}

// admittedSince reports whether a listing that began at t may lack a process that follow has seen.
func (s *scanner) admittedSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.admitting) > 0 || t.Before(s.walkedAt)
}

// reuseCheck finds out whether another process has taken over a PID. It stalls while the process with that PID is in an exec.
type reuseCheck struct {
	done   chan struct{}
	reused bool // set before done is closed
}

// checkReuseLocked starts a check or joins the one in progress, because each lookup that stalls occupies a thread.
func (s *scanner) checkReuseLocked(id processID) *reuseCheck {
	if s.checks[id] == nil {
		s.checks[id] = &reuseCheck{done: make(chan struct{})}
		go s.checkReuse(id, s.checks[id]) // it ends with the lookup, or with the process
	}
	return s.checks[id]
}

func (s *scanner) checkReuse(id processID, check *reuseCheck) {
	defer close(check.done)
	found, err := lookUpJobProcess(id.pid)
	for err != nil && !hasExited(id) {
		time.Sleep(maxPollPause)
		found, err = lookUpJobProcess(id.pid)
	}
	check.reused = len(found) > 0 && found[0].processID != id
	if check.reused {
		s.forget(func(known processID) bool { return known == id })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.checks, id)
}

func (c *reuseCheck) endsWithin(timeout time.Duration) bool {
	select {
	case <-c.done:
		return true
	case <-time.After(timeout):
		return false
	}
}
