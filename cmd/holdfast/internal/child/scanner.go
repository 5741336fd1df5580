//go:build unix

package child

import (
	"maps"
	"sync"
	"time"
)

// snapshot is a job's processes according to one listing. It is immutable.
type snapshot struct {
	processTable
	byPID    map[int]listedProcess
	roots    []int
	listedAt time.Time // when the listing began
}

// scanner updates a job's members, one scan at a time. A scan can stall: on macOS the listing waits
// for every process of the machine that is in the middle of an exec, for example from a network
// volume. So a caller can stop waiting, and walk the job's own processes instead.
type scanner struct {
	walked chan struct{} // capacity 1: tells follow of a walk
	found  chan struct{} // capacity 1: tells sendEvents that remember was called

	turn      chan struct{} // capacity 1: filled during a scan, and guards the next two fields
	members   *members
	guardians map[processID]bool // for each member with a child, whether it is a guardian

	mu        sync.Mutex // guards the fields below
	last      *snapshot
	walkedAt  time.Time                 // when processes were last added without a listing
	admitting map[int]bool              // the PIDs that admit is deciding on
	checks    map[processID]*reuseCheck // those in progress
	stalled   bool                      // a caller has stopped waiting, and no scan has ended since
}

func newScanner(m *members) *scanner {
	s := &scanner{
		walked: make(chan struct{}, 1), found: make(chan struct{}, 1), turn: make(chan struct{}, 1), members: m,
		admitting: map[int]bool{}, checks: map[processID]*reuseCheck{},
	}
	s.publish()
	return s
}

// scan calls refresh, however long that takes, and returns the result.
func (s *scanner) scan(refresh func(*members)) *snapshot {
	s.turn <- struct{}{}
	return s.scanInTurn(refresh)
}

// scanWithin is scan, but returns nil after the timeout.
func (s *scanner) scanWithin(timeout time.Duration, refresh func(*members)) *snapshot {
	expired, result := time.After(timeout), make(chan *snapshot, 1)
	for turn := s.turn; ; turn = nil {
		select {
		case turn <- struct{}{}:
			go func() { result <- s.scanInTurn(refresh) }()
		case found := <-result:
			return found
		case <-expired:
			s.mu.Lock()
			s.stalled = true
			s.mu.Unlock()
			return nil
		}
	}
}

// scanBriefly is scanWithin, but only the first call of a stall waits.
func (s *scanner) scanBriefly(refresh func(*members)) *snapshot {
	s.mu.Lock()
	stalled := s.stalled
	s.mu.Unlock()
	if stalled {
		return nil
	}
	return s.scanWithin(scanTimeout, refresh)
}

// scanTimeout is how long scanBriefly waits.
const scanTimeout = time.Second

func (s *scanner) scanInTurn(refresh func(*members)) *snapshot {
	defer func() { <-s.turn }()
	refresh(s.members)
	s.findGuardians(s.publish()) // that can stall too
	return s.publish()
}

// findGuardians looks at the members that have a child: such a guardian is ready for delegated signals.
func (s *scanner) findGuardians(found *snapshot) {
	guardians := map[processID]bool{}
	for parent := range found.children {
		id := found.byPID[parent].processID
		is, known := s.guardians[id]
		guardians[id] = is || (!known && s.members.hasEnvEntry(parent, guardianEnv+"="+pollingMode))
	}
	s.guardians = guardians
}

func (s *scanner) publish() *snapshot {
	found := &snapshot{byPID: s.members.byPID, listedAt: s.members.listedAt}
	found.processTable, found.roots = s.members.table()
	for id, is := range s.guardians {
		found.isGuardian[id.pid] = is && found.byPID[id.pid].processID == id
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if found.listedAt.Before(s.walkedAt) { // a listing that has stalled may lack the processes that started meanwhile
		s.last = s.last.with(found.byPID, found.isGuardian)
	} else {
		s.last = found
	}
	s.stalled = false
	return found
}

func (s *scanner) lastSnapshot() *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// with returns a copy that has further processes, and is as old as s.
func (s *snapshot) with(further map[int]listedProcess, isGuardian map[int]bool) *snapshot {
	both := &members{byPID: map[int]listedProcess{}}
	maps.Copy(both.byPID, s.byPID)
	maps.Copy(both.byPID, further)
	merged := &snapshot{byPID: both.byPID, listedAt: s.listedAt}
	merged.processTable, merged.roots = both.table()
	merged.isGuardian = isGuardian
	return merged
}

// startTimes returns the start time of each process, by PID.
func (s *snapshot) startTimes() map[int]int64 {
	started := map[int]int64{}
	for pid, p := range s.byPID {
		started[pid] = p.started
	}
	return started
}
