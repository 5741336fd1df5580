//go:build linux && !maclogic

package child

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// These PIDs are above the system's limit, so signals to them reach nothing.
const (
	commandPID = 1<<30 + iota
	workerPID
	hangingPID
	latePID
	strangerPID
)

// fakeMachine is a process table in virtual time, with the tree of a job on it. As on macOS, a
// listing reads the table and then waits for each process that hangs in its exec.
type fakeMachine struct {
	*polledTree
	t *testing.T

	tableMu   sync.Mutex // guards the fields below
	processes map[int]listedProcess
	hanging   map[int]chan struct{}
	marked    int // the PID with the marker
	listTime  time.Duration
	listErr   error
	listings  int
	started   int64
}

// onFakeMachine runs test with a job that consists of its command. No poll runs yet.
func onFakeMachine(t *testing.T, test func(*testing.T, *fakeMachine)) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeMachine{t: t, processes: map[int]listedProcess{}, hanging: map[int]chan struct{}{}}
		replaceLookup(t, m.lookUp)
		replaceChildren(t, m.children)
		m.polledTree = &polledTree{
			pid: commandPID, killMargin: 100 * time.Millisecond, commandAlive: true, signalled: map[processID]bool{},
			gone: make(chan struct{}), changed: make(chan struct{}, 1), requests: make(chan signalRequest, 1),
			scanner: newScanner("JOB=1", m.list, m.hasEnvEntry),
		}
		m.start(commandPID, 1)
		m.scanner.adopt(map[int]int64{commandPID: 1})
		defer m.shutDown()
		test(t, m)
	})
}

func (m *fakeMachine) shutDown() {
	m.ending.Store(false)
	m.Detach()
	for _, pid := range []int{commandPID, hangingPID, strangerPID} {
		m.resume(pid)
	}
	time.Sleep(time.Hour)
}

func (m *fakeMachine) change(f func()) {
	m.tableMu.Lock()
	defer m.tableMu.Unlock()
	f()
}

func (m *fakeMachine) list() ([]listedProcess, error) {
	m.tableMu.Lock()
	m.listings++
	all, hanging := slices.Collect(maps.Values(m.processes)), maps.Clone(m.hanging)
	delay, err := m.listTime, m.listErr
	m.tableMu.Unlock()
	time.Sleep(delay)
	for _, resumed := range hanging {
		<-resumed
	}
	return all, err
}

func (m *fakeMachine) lookUp(pid int) (found []listedProcess, _ error) {
	var resumed chan struct{}
	m.change(func() { resumed = m.hanging[pid] })
	if resumed != nil {
		<-resumed
	}
	m.change(func() {
		if p, runs := m.processes[pid]; runs {
			found = append(found, p)
		}
	})
	return found, nil
}

func (m *fakeMachine) children(parent int) (pids []int, _ error) {
	m.change(func() {
		for pid, p := range m.processes {
			if p.parent == parent {
				pids = append(pids, pid)
			}
		}
	})
	return pids, nil
}

func (m *fakeMachine) hasEnvEntry(pid int, entry string) (has bool) {
	m.change(func() { has = pid == m.marked && entry == "JOB=1" })
	return has
}

func (m *fakeMachine) start(pid, parent int) {
	m.change(func() {
		m.started++
		m.processes[pid] = process(pid, parent, m.started)
	})
}

func (m *fakeMachine) exit(pid int) {
	m.change(func() {
		delete(m.processes, pid)
		for _, p := range m.processes {
			if p.parent == pid {
				m.processes[p.pid] = process(p.pid, 1, p.started)
			}
		}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commandAlive = m.commandAlive && pid != commandPID
}

func (m *fakeMachine) hang(pid int) { m.change(func() { m.hanging[pid] = make(chan struct{}) }) }

func (m *fakeMachine) resume(pid int) {
	m.change(func() {
		if resumed := m.hanging[pid]; resumed != nil {
			close(resumed)
			delete(m.hanging, pid)
		}
	})
	synctest.Wait()
}

func (m *fakeMachine) wantKnown(want ...int) {
	m.t.Helper()
	if known := slices.Sorted(maps.Keys(m.remaining())); !slices.Equal(known, want) {
		m.t.Errorf("the known PIDs are %v; want %v", known, want)
	}
}

func (m *fakeMachine) wantGone(want bool) {
	m.t.Helper()
	if m.check(); isClosed(m.gone) != want {
		m.t.Errorf("gone: %t; want %t", isClosed(m.gone), want)
	}
}

func wantDuration(t *testing.T, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took != want {
		t.Errorf("it has taken %v; want %v", took, want)
	}
}

func TestScannerFollowsTheProcessList(t *testing.T) {
	var listed []listedProcess
	list := func() ([]listedProcess, error) {
		if listed == nil {
			return nil, unix.ENOMEM
		}
		return listed, nil
	}
	s := newScanner("JOB=1", list, func(pid int, entry string) bool { return pid == 30 && entry == "JOB=1" })
	s.adopt(map[int]int64{10: 1})
	for _, step := range []struct {
		name   string
		listed []listedProcess
		want   []int
	}{
		{"descendants, but no sibling", []listedProcess{process(12, 11, 1), process(11, 10, 1), process(10, 2, 1), process(20, 2, 1)}, []int{10, 11, 12}},
		{"a known orphan, but no other", []listedProcess{process(12, 1, 1), process(20, 1, 1)}, []int{12}},
		{"a failed listing", nil, []int{12}},
		{"a reused PID", []listedProcess{process(12, 1, 2), process(13, 12, 2)}, nil},
		{"an orphan with the marker", []listedProcess{process(30, 1, 3), process(31, 30, 3)}, []int{30, 31}},
	} {
		listed = step.listed
		s.scan(byParent, time.Hour)
		empty := s.confirmEmpty()
		if got := slices.Sorted(maps.Keys(s.lastSnapshot().byPID)); !slices.Equal(got, step.want) || empty != (step.want == nil) {
			t.Errorf("%s: %v, empty: %t; want %v", step.name, got, empty, step.want)
		}
	}
}

// The first search misses a process that forks and exits. Its child has the PID of a process from before the job.
func TestEmptySetIsSearchedTwice(t *testing.T) {
	listings := [][]listedProcess{{process(30, 1, 1)}, {}, {process(30, 1, 2)}}
	s := newScanner("JOB=1", func() ([]listedProcess, error) {
		next := listings[0]
		listings = listings[1:]
		return next, nil
	}, func(int, string) bool { return true })
	if s.confirmEmpty() {
		t.Error("the job counts as gone")
	}
}

func TestJobEndsOnASystemThatListsNothing(t *testing.T) {
	if !newScanner("", func() ([]listedProcess, error) { return nil, errNoProc }, nil).confirmEmpty() {
		t.Error("the job never ends")
	}
}

func TestJobIsNotWalkedWithoutAStall(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.listTime = scanTimeout / 2
		m.check()
		m.signalAll(unix.SIGTERM, false)
		if m.scanner.hasWalked.Load() {
			t.Error("the job was walked")
		}
	})
}

// Each listing that stalls occupies a thread. Only a new one finds orphans, so an old stall must not count.
func TestStallIsWaitedForOnce(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.hang(strangerPID)
		go m.check()
		time.Sleep(scanTimeout / 4)
		for _, wait := range []time.Duration{scanTimeout * 3 / 4, 0, 0} {
			wantDuration(t, wait, func() { m.scanner.scan(byParent, scanTimeout) })
		}
		m.resume(strangerPID)
		if m.listings != 3 { // the first is from before the job
			t.Errorf("%d listings; want 3", m.listings)
		}
		m.start(workerPID, 1)
		m.marked = workerPID
		m.scanner.scan(byParentOrMarker, scanTimeout)
		m.wantKnown(commandPID, workerPID)
	})
}

// Otherwise a signal could go out while the poll still waits, and nothing would follow the cleanup.
func TestListingThatHasEndedShortensNoWait(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.listTime = scanTimeout / 2
		go m.check()
		time.Sleep(scanTimeout / 4)
		m.hang(strangerPID)
		wantDuration(t, scanTimeout, func() { m.scanner.scan(byParent, scanTimeout) })
	})
}

func TestStalledKillTakesHalfOfTheMargin(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.hang(strangerPID)
		m.start(workerPID, commandPID)
		m.start(latePID, workerPID)
		wantDuration(t, m.killMargin/2, m.killStopped)
		if m.endSignal != unix.SIGKILL || len(m.signalled) != 3 {
			t.Errorf("signal %d was sent to %v", m.endSignal, m.signalled)
		}
	})
}

// The guardian's loop that forwards signals also takes the extensions, and Children runs in run's event loop.
func TestEventLoopsDoNotWaitForAHangingProcess(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.hang(commandPID)
		wantDuration(t, 0, func() { m.Signal(unix.SIGWINCH) })
		wantDuration(t, scanTimeout, func() { m.Children() })
		if len(m.requests) != 1 {
			t.Errorf("%d signals are queued", len(m.requests))
		}
	})
}

// A short cleanup would start its worker and exit between two slow polls.
func TestJobIsFollowedCloselyAfterASignalInAStall(t *testing.T) {
	for _, all := range []bool{false, true} {
		onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
			go m.poll()
			go m.serveSignalRequests()
			time.Sleep(time.Minute)
			m.hang(strangerPID)
			m.enqueue(signalRequest{unix.SIGTERM, all})
			time.Sleep(scanTimeout + minPollPause/2)
			m.start(workerPID, commandPID)
			time.Sleep(minPollPause)
			m.wantKnown(commandPID, workerPID)
		})
	}
}

// The process that holds up the poll is an orphan when the signal is due, so it does not delay that signal.
func TestCleanupIsFollowedWhileAnEarlierPollHangs(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(workerPID, commandPID)
		m.start(hangingPID, workerPID)
		m.hang(hangingPID)
		go m.poll()
		time.Sleep(time.Minute)
		m.exit(workerPID)
		m.signalAll(unix.SIGTERM, false)
		m.start(latePID, commandPID)
		time.Sleep(maxPollPause)
		m.wantKnown(commandPID, latePID)
		m.resume(hangingPID)
		m.wantKnown(commandPID, hangingPID, latePID)
	})
}

// Only a poll from before the SIGKILL has seen the orphan.
func TestHangingOrphanIsKilledAsSoonAsItResumes(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(workerPID, commandPID)
		m.start(hangingPID, workerPID)
		m.hang(hangingPID)
		go m.check()
		time.Sleep(time.Minute)
		m.exit(workerPID)
		m.killStopped()
		m.resume(hangingPID)
		if !m.signalled[m.processes[hangingPID].processID] {
			t.Errorf("only %v were killed", m.signalled)
		}
	})
}

func TestJobIsFollowedWhenAStallFollowsAnother(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.hang(strangerPID)
		m.signalAll(unix.SIGTERM, false)
		m.resume(strangerPID)
		m.hang(strangerPID)
		m.start(workerPID, commandPID)
		wantDuration(t, repeatedStallTimeout, m.check)
		m.wantKnown(commandPID, workerPID)
	})
}

func TestOrphanIsKilledAsSoonAsASlowListingShowsIt(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.listTime, m.marked = 4*repeatedStallTimeout, workerPID
		m.start(workerPID, 1)
		m.killStopped()
		if m.check(); !m.signalled[m.processes[workerPID].processID] {
			t.Errorf("only %v were killed", m.signalled)
		}
	})
}

// The command starts the late worker while the walk waits for another process.
func TestJobIsWalkedAgainAfterAStall(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(hangingPID, commandPID)
		m.hang(hangingPID)
		go m.scanner.scan(byParent, 0)
		time.Sleep(time.Minute)
		m.start(latePID, commandPID)
		m.resume(hangingPID)
		m.wantKnown(commandPID, hangingPID, latePID)
	})
}

// The parents exit while the walk waits, so no later scan can find these processes.
func TestHangingProcessHidesNoneThatAlreadyRuns(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(hangingPID, commandPID)
		m.start(workerPID, hangingPID)
		m.start(latePID, workerPID)
		m.hang(hangingPID)
		go m.scanner.scan(byParent, 0)
		time.Sleep(time.Minute)
		m.exit(commandPID)
		m.exit(workerPID)
		m.resume(hangingPID)
		m.wantKnown(hangingPID, latePID)
	})
}

func TestChildIsKeptIfItsParentExitsDuringAShortExec(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(workerPID, commandPID)
		m.hang(workerPID)
		go m.scanner.scan(byParent, 0)
		time.Sleep(maxSnapshotAge / 4)
		m.exit(commandPID)
		m.resume(workerPID)
		m.check()
		m.wantKnown(workerPID)
	})
}

func TestChildIsKeptIfItsParentExitsAfterHanging(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(workerPID, commandPID)
		m.hang(commandPID)
		go m.scanner.scan(byParent, 0)
		time.Sleep(time.Minute)
		m.exit(commandPID)
		m.resume(commandPID)
		m.wantKnown(workerPID)
	})
}

func TestWalkAddsNoDescendantOfAStrangerWithAKnownPID(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(commandPID, 1)
		m.start(hangingPID, commandPID)
		m.hang(commandPID)
		m.hang(hangingPID)
		go m.scanner.scan(byParent, 0)
		time.Sleep(time.Minute)
		m.resume(commandPID)
		m.resume(hangingPID)
		m.wantKnown()
	})
}

func TestFailedWalkWaitsForTheListing(t *testing.T) {
	for _, fail := range []func(*testing.T){
		func(t *testing.T) { replaceChildren(t, func(int) ([]int, error) { return nil, unix.EPERM }) },
		func(t *testing.T) { replaceLookup(t, func(int) ([]listedProcess, error) { return nil, unix.ENOMEM }) },
	} {
		onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
			fail(t)
			m.listTime = time.Minute
			m.start(workerPID, commandPID)
			m.scanner.scan(byParent, 0)
			m.wantKnown(commandPID, workerPID)
		})
	}
}

// Only the old listing has seen the worker with its parent, and newer ones overtake it.
func TestJobIsNotGoneWhileAnOldListingIsInFlight(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.start(workerPID, commandPID)
		m.listTime = time.Minute
		m.Children()
		m.change(func() { m.listTime = 0 })
		m.exit(commandPID)
		m.wantGone(false)
		time.Sleep(time.Minute)
		m.wantGone(false)
		m.wantKnown(workerPID)
		m.exit(workerPID)
		m.wantGone(true)
	})
}

func TestOnlyAListingShowsThatTheJobIsGone(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.exit(commandPID)
		m.scanner.scan(byParent, 0)
		m.listErr = unix.ENOMEM
		m.wantGone(false)
		m.listErr = nil
		m.wantGone(true)
	})
}

func TestJobEndsAlthoughEveryListingIsLate(t *testing.T) {
	onFakeMachine(t, func(t *testing.T, m *fakeMachine) {
		m.listTime = 2 * scanTimeout
		m.exit(commandPID)
		m.check()
		time.Sleep(time.Minute)
		m.wantGone(true)
	})
}

// The guardian's report can be older or newer than this process's last listing.
func TestAdoptKeepsTheLaterProcessOfAPID(t *testing.T) {
	s := &scanner{last: snapshotOf(process(10, 1, 1), process(11, 10, 2), process(12, 10, 4), process(13, 10, 5))}
	s.last.listedAt = time.Now()
	s.adopt(map[int]int64{11: 2, 12: 3, 13: 6, 14: 7})
	want := snapshotOf(process(10, 1, 1), process(11, 10, 2), process(12, 10, 4), process(13, 0, 6), process(14, 0, 7))
	if !maps.Equal(s.last.byPID, want.byPID) || time.Since(s.last.listedAt) < time.Hour {
		t.Errorf("the snapshot from %v has %v", s.last.listedAt, s.last.byPID)
	}
}
