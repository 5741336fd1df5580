//go:build unix

package child

import (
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
// volume. So a caller can stop waiting, and use the last snapshot.
type scanner struct {
	turn      chan struct{} // capacity 1: filled during a scan, and guards the next two fields
	members   *members
	guardians map[processID]bool // for each member with a child, whether it is a guardian

	mu      sync.Mutex // guards the fields below
	last    *snapshot
	adopted map[int]int64 // start times, by PID, of processes for the next scan to add
	stalled bool          // a caller has stopped waiting, and no scan has ended since
}

func newScanner(m *members) *scanner {
	s := &scanner{turn: make(chan struct{}, 1), members: m}
	s.publish()
	return s
}

// scan calls refresh, however long that takes, and returns the result.
func (s *scanner) scan(refresh func(*members)) *snapshot {
	s.turn <- struct{}{}
	return s.scanInTurn(refresh)
}

// scanWithin is scan, but returns the last snapshot after the timeout.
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
			defer s.mu.Unlock()
			s.stalled = true
			return s.last
		}
	}
}

// scanBriefly is scanWithin, but only the first call of a stall waits.
func (s *scanner) scanBriefly(refresh func(*members)) *snapshot {
	s.mu.Lock()
	stalled, last := s.stalled, s.last
	s.mu.Unlock()
	if stalled {
		return last
	}
	return s.scanWithin(scanTimeout, refresh)
}

// scanTimeout is how long scanBriefly waits.
const scanTimeout = time.Second

func (s *scanner) scanInTurn(refresh func(*members)) *snapshot {
	defer func() { <-s.turn }()
	s.mu.Lock()
	adopted := s.adopted
	s.adopted = nil
	s.mu.Unlock()
	if adopted != nil {
		s.members.refresh(func(id processID) bool {
			at, known := adopted[id.pid]
			return known && at == id.started
		})
	}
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
	s.last, s.stalled = found, false
	return found
}

func (s *scanner) lastSnapshot() *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// adopt makes the next scan add the processes with these PIDs and start times.
func (s *scanner) adopt(started map[int]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.adopted = started
}
