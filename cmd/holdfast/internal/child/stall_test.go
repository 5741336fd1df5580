//go:build linux && !maclogic

package child

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// stalledListing makes the listings of the jobs that start afterwards wait on request.
type stalledListing struct {
	resumed atomic.Pointer[chan struct{}] // nil while listings return
	waiting atomic.Bool
}

func newStalledListing(t *testing.T) *stalledListing {
	l := &stalledListing{}
	listJobProcesses = func() ([]listedProcess, error) {
		l.wait()
		return listProcesses()
	}
	t.Cleanup(func() { listJobProcesses = listProcesses })
	return l
}

func (l *stalledListing) wait() {
	if resumed := l.resumed.Load(); resumed != nil {
		l.waiting.Store(true)
		<-*resumed
	}
}

// stallAt calls cause, and returns once a listing waits. The stall ends with the test at the latest.
func (l *stalledListing) stallAt(t *testing.T, cause func()) {
	l.resumed.Store(new(make(chan struct{})))
	t.Cleanup(l.resume)
	cause()
	harness.Poll(t, "a stalled listing", l.waiting.Load)
}

func (l *stalledListing) resume() {
	if resumed := l.resumed.Swap(nil); resumed != nil {
		close(*resumed)
	}
}

// startStalled starts a script that prints a worker's PID, and stalls the listing once that is known.
func startStalled(t *testing.T, text string) (s *runningScript, p *polledTree, worker int, l *stalledListing) {
	l = newStalledListing(t)
	s, job := startTracked(t, polling, text)
	p, worker = job.(*polledTree), s.readPID()
	harness.Poll(t, "a listing", func() bool { return p.remaining()[worker] != 0 })
	l.stallAt(t, p.wake)
	return s, p, worker, l
}

func TestStalledListingDelaysNoSignal(t *testing.T) {
	s, p, worker, l := startStalled(t, `trap 'echo command >&9' USR1; trap '' TERM; (trap - TERM; exec env --default-signal `+reporter+`) & while :; do wait; done`)
	s.Signal(unix.SIGUSR1)
	s.wantLine("command")
	s.SetDeadline(Deadline{})
	s.SignalAll(unix.SIGTERM)
	s.wantLine("TERM")
	if len(s.Children()) < 2 {
		t.Errorf("the known processes are %v", s.Children())
	}
	s.SetDeadline(Deadline{Kill: time.Now()})
	s.awaitStatus()
	harness.Poll(t, "the worker's end", func() bool { return !isRunning(worker) })
	if isClosed(p.Gone()) {
		t.Error("the job counts as gone without a listing")
	}
	l.resume()
	s.wantGone()
}

// The late worker has no marker, so only a listing from before its parent's end can find it.
func TestKillStopsTheJobUntilItIsListed(t *testing.T) {
	s, p, worker, l := startStalled(t, `trap 'env -i sleep 100 & echo $! >&9' USR1; sleep 100 & echo $! >&9; while :; do wait; done`)
	unix.Kill(p.pid, unix.SIGUSR1)
	late := s.readPID()
	defer unix.Kill(late, unix.SIGKILL)
	p.killMargin = time.Hour
	p.SignalAll(unix.SIGKILL)
	harness.Poll(t, "the known processes to stop", func() bool { return statOf(p.pid).State == "T" && statOf(worker).State == "T" })
	p.signalAll(unix.SIGTERM, false)
	if state := statOf(worker).State; state != "T" {
		t.Errorf("another signal has put the worker into state %q", state)
	}
	l.resume()
	s.wantGone()
	if isRunning(late) || isRunning(worker) {
		t.Errorf("the late worker runs: %t; the known one: %t", isRunning(late), isRunning(worker))
	}
}

func TestStalledListingSparesAReusedPID(t *testing.T) {
	stranger, strangersJob := startTracked(t, polling, `echo $$ >&9; exec sleep 100`)
	pid := stranger.readPID()
	s, p, worker, _ := startStalled(t, `sleep 100 & echo $! >&9; wait`)
	old := *p.scanner.lastSnapshot()
	old.byPID = maps.Clone(old.byPID)
	old.byPID[pid] = listedProcess{processID{pid, 1}, 1}
	old.roots, old.listedAt = append(old.roots, pid), old.listedAt.Add(-maxSnapshotAge)
	p.scanner.mu.Lock()
	p.scanner.last = &old
	p.scanner.mu.Unlock()
	s.SignalAll(unix.SIGKILL)
	harness.Poll(t, "the worker's end", func() bool { return !isRunning(worker) })
	if state := statOf(pid).State; state == "T" {
		t.Error("the stranger was stopped")
	}
	strangersJob.Signal(unix.SIGHUP)
	if status := stranger.awaitStatus(); status.Signal != unix.SIGHUP {
		t.Errorf("the stranger has ended with %+v", status)
	}
}

func TestDeadlineAppliesIfTheFirstListingStalls(t *testing.T) {
	listings, resumed := 0, make(chan struct{})
	listJobProcesses = func() ([]listedProcess, error) {
		if listings++; listings > 1 { // the first is from before the start
			<-resumed
		}
		return listProcesses()
	}
	defer func() { listJobProcesses = listProcesses }()
	s, job := startTracked(t, polling, "exec sleep 100")
	defer close(resumed)
	s.SetDeadline(Deadline{Kill: time.Now()})
	harness.Poll(t, "the command's end", func() bool { return !isRunning(job.commandPID()) })
}

// Only a new listing shows the children that a signal may orphan, so an old stall must not count.
func TestScannerListsAgainAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, resumed := newScanner(&members{}), make(chan struct{})
		s.scanBriefly(func(*members) { <-resumed })
		began := time.Now()
		if s.scanBriefly(func(*members) {}); time.Since(began) != 0 {
			t.Error("a second call has waited for the same stall")
		}
		close(resumed)
		synctest.Wait()
		listed := false
		if s.scanBriefly(func(*members) { listed = true }); !listed {
			t.Error("the last snapshot is used although the stall is over")
		}
	})
}

func TestStalledKillTakesHalfOfTheMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const margin = 100 * time.Millisecond
		began := time.Now()
		p := &polledTree{pid: math.MaxInt32, killMargin: margin, scanner: newScanner(&members{})}
		p.scanner.turn <- struct{}{} // a scan that never ends
		p.killStopped()
		if took := time.Since(began); took != margin/2 {
			t.Errorf("SIGKILL has waited for %v; want %v", took, margin/2)
		}
	})
}

// lateWorkerScript starts a worker on SIGUSR1 that has no marker, leaves the process group and ignores SIGTERM.
// Its first worker leaves the group too, or make stress would resume it.
const lateWorkerScript = `trap '(trap "" TERM; exec setsid env -i /bin/sh -c "echo \$\$ >&9; exec sleep 100") &' USR1; ` +
	`setsid sh -c 'echo $$ >&9; exec sleep 100' & while :; do wait; done`

// The late worker starts while no listing returns. The signal orphans it.
func TestWorkerThatStartsDuringAStallIsNotMissed(t *testing.T) {
	for name, end := range map[string]func(*runningScript){
		"forwarded": func(s *runningScript) { s.Signal(unix.SIGTERM) },
		"SIGTERM":   func(s *runningScript) { s.SignalAll(unix.SIGTERM) },
		"SIGKILL":   func(s *runningScript) { s.SignalAll(unix.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			s, p, worker, l := startStalled(t, lateWorkerScript)
			unix.Kill(p.pid, unix.SIGUSR1)
			late := s.readPID()
			defer unix.Kill(late, unix.SIGKILL)
			end(s)
			s.awaitStatus()
			unix.Kill(worker, unix.SIGKILL)
			if name == "SIGKILL" {
				harness.Poll(t, "the late worker's end", func() bool { return !isRunning(late) })
				return
			}
			l.resume()
			p.check()
			if !slices.Contains(s.Children(), late) || isClosed(s.Gone()) {
				t.Errorf("the job is %v, without %d", s.Children(), late)
			}
		})
	}
}

// The command's cleanup starts a worker without a marker, and exits before any listing returns.
func TestWorkerThatStartsAfterASignalInAStallIsNotMissed(t *testing.T) {
	s, p, _, l := startStalled(t, `trap 'env -i sleep 100 & echo $! >&9' TERM; sleep 100 & echo $! >&9; while :; do wait; done`)
	s.Signal(unix.SIGTERM)
	late := s.readPID()
	defer unix.Kill(late, unix.SIGKILL)
	harness.Poll(t, "the late worker to be known", func() bool { return p.remaining()[late] != 0 })
	unix.Kill(p.pid, unix.SIGKILL)
	s.awaitStatus()
	l.resume()
	p.check()
	p.check()
	if !slices.Contains(s.Children(), late) {
		t.Errorf("the job is %v, without %d", s.Children(), late)
	}
}

// The guardian's loop that forwards signals also takes the extensions.
func TestForwardedSignalDoesNotWaitForTheListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		p := &polledTree{pid: math.MaxInt32, scanner: newScanner(&members{}), requests: make(chan signalRequest, 1)}
		p.scanner.turn <- struct{}{} // a scan that never ends
		if p.Signal(unix.SIGWINCH); time.Since(began) != 0 || len(p.requests) != 1 {
			t.Errorf("it has waited for %v, and queued %d signals", time.Since(began), len(p.requests))
		}
	})
}

// Once a signal has orphaned the late worker, no walk shows that it is the job's.
func TestKillReachesAWorkerOrphanedInTheSameStall(t *testing.T) {
	s, p, _, _ := startStalled(t, `trap 'env -i sleep 100 & echo $! >&9' USR1; sleep 100 & echo $! >&9; while :; do wait; done`)
	unix.Kill(p.pid, unix.SIGUSR1)
	late := s.readPID()
	defer unix.Kill(late, unix.SIGKILL)
	p.scanner.orWalk(nil) // as before a forwarded signal
	unix.Kill(p.pid, unix.SIGTERM)
	s.awaitStatus()
	s.SignalAll(unix.SIGKILL)
	harness.Poll(t, "the late worker's end", func() bool { return !isRunning(late) })
}

func TestRepeatedSignalsLeaveRoomForAnother(t *testing.T) {
	p := &polledTree{pid: math.MaxInt32, requests: make(chan signalRequest, maxSignalRequests)}
	for range 2 * maxSignalRequests {
		p.Signal(unix.SIGUSR1)
	}
	p.Signal(unix.SIGTERM)
	if len(p.requests) != 2 {
		t.Errorf("%d signals are queued; want one of each kind", len(p.requests))
	}
}

func TestForwardedSignalCanBeRepeated(t *testing.T) {
	s, _ := startTracked(t, polling, `exec `+reporter)
	s.readPID()
	for range 2 {
		s.Signal(unix.SIGHUP)
		s.wantLine("HUP")
	}
}

// macOS collects the PIDs before it stalls, so the listing that ends a stall is older than the walk.
func TestOldListingKeepsWhatAWalkHasShown(t *testing.T) {
	self, _ := lookUpProcess(unix.Getpid())
	m := &members{listedAt: time.Now().Add(-time.Minute), hasEnvEntry: hasEnvEntry}
	m.addRoots(self)
	s := newScanner(m)
	_, job := startTracked(t, polling, "exec sleep 100")
	s.orWalk(nil)
	elsewhere := listedProcess{processID{math.MaxInt32, 1}, unix.Getpid()} // which the walk has not seen
	s.scan(func(m *members) { m.addRoots(append(self, elsewhere)) })
	for _, pid := range []int{job.commandPID(), elsewhere.pid} {
		if !slices.Contains(s.lastSnapshot().children[unix.Getpid()], pid) {
			t.Errorf("the child %d is forgotten", pid)
		}
	}
	s.scan(func(m *members) {
		m.addRoots(self)
		m.listedAt = time.Now()
	})
	if len(s.lastSnapshot().byPID) != 1 {
		t.Error("a newer listing is ignored")
	}
}

// A process that hangs in its exec stalls its lookup too. It is new, so a signal to its parent would lose it.
func TestNoSignalOrphansAWorkerWhileTheWalkStalls(t *testing.T) {
	for name, end := range map[string]func(*runningScript){
		"forwarded": func(s *runningScript) { s.Signal(unix.SIGTERM) },
		"SIGTERM":   func(s *runningScript) { s.SignalAll(unix.SIGTERM) },
		"SIGKILL":   func(s *runningScript) { s.SignalAll(unix.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			var lookups stalledListing
			s, p, worker, _ := startStalled(t, lateWorkerScript)
			unix.Kill(p.pid, unix.SIGUSR1)
			late := s.readPID()
			defer unix.Kill(late, unix.SIGKILL)
			replaceLookup(t, func(pid int) ([]listedProcess, error) {
				if pid == late {
					lookups.wait()
				}
				return lookUpProcess(pid)
			})
			p.killMargin = 100 * time.Millisecond
			lookups.stallAt(t, func() { end(s) })
			if !slices.Contains(s.Children(), worker) {
				t.Errorf("the known processes are %v", s.Children())
			}
			select {
			case status := <-s.Exited():
				t.Fatalf("the command has ended with %+v", status)
			case <-time.After(scanTimeout / 2):
			}
			if stopped := statOf(worker).State == "T"; stopped != (name == "SIGKILL") {
				t.Errorf("the known worker is stopped: %t", stopped)
			}
			lookups.resume()
			s.awaitStatus()
			if name == "SIGKILL" {
				harness.Poll(t, "the workers' end", func() bool { return !isRunning(late) && !isRunning(worker) })
			} else if !slices.Contains(s.Children(), late) {
				t.Errorf("the job is %v, without %d", s.Children(), late)
			}
		})
	}
}

// A walk that stalls for one process lacks the new children of those that it has passed.
func TestJobIsWalkedAgainAfterAStall(t *testing.T) {
	const command, hanging, worker = math.MaxInt32 - 2, math.MaxInt32 - 1, math.MaxInt32
	synctest.Test(t, func(t *testing.T) {
		children := map[int][]int{command: {hanging}}
		replaceChildren(t, func(pid int) ([]int, error) { return children[pid], nil })
		replaceLookup(t, func(pid int) ([]listedProcess, error) {
			if pid == command {
				return []listedProcess{{processID{pid, 1}, 1}}, nil
			}
			time.Sleep(time.Minute)
			children[command] = []int{hanging, worker}
			return []listedProcess{{processID{pid, 1}, command}}, nil
		})
		m := &members{}
		m.addRoots([]listedProcess{{processID{command, 1}, 1}})
		if _, found := newScanner(m).orWalk(nil).byPID[worker]; !found {
			t.Error("the worker is missed")
		}
	})
}

// The worker's parent exits while the first walk stalls, so the second cannot find the worker again.
func TestSecondWalkKeepsWhatTheFirstHasShown(t *testing.T) {
	const command, worker, hanging = math.MaxInt32 - 2, math.MaxInt32 - 1, math.MaxInt32
	synctest.Test(t, func(t *testing.T) {
		children := map[int][]int{command: {worker, hanging}}
		parents := map[int]int{command: 1, worker: command, hanging: command}
		replaceChildren(t, func(pid int) ([]int, error) { return children[pid], nil })
		replaceLookup(t, func(pid int) ([]listedProcess, error) {
			if pid == hanging {
				time.Sleep(time.Minute)
				children, parents = nil, map[int]int{worker: 1, hanging: 1}
			}
			if parent, runs := parents[pid]; runs {
				return []listedProcess{{processID{pid, 1}, parent}}, nil
			}
			return nil, nil
		})
		m := &members{}
		m.addRoots([]listedProcess{{processID{command, 1}, 1}})
		if _, found := newScanner(m).orWalk(nil).byPID[worker]; !found {
			t.Error("the worker is missed")
		}
	})
}

func TestFailedWalkWaitsForTheListing(t *testing.T) {
	for name, fail := range map[string]func(*testing.T){
		"children": func(t *testing.T) { replaceChildren(t, func(int) ([]int, error) { return nil, unix.EPERM }) },
		"lookup":   func(t *testing.T) { replaceLookup(t, func(int) ([]listedProcess, error) { return nil, unix.ENOMEM }) },
	} {
		t.Run(name, func(t *testing.T) {
			self, _ := lookUpProcess(unix.Getpid())
			worker := listedProcess{processID{math.MaxInt32, 1}, unix.Getpid()}
			fail(t)
			m := &members{list: func() ([]listedProcess, error) { return append(self, worker), nil }, hasEnvEntry: hasEnvEntry}
			m.addRoots(self)
			if _, found := newScanner(m).orWalk(nil).byPID[worker.pid]; !found {
				t.Error("the worker is missed")
			}
		})
	}
}

// Otherwise a nested job would get a signal both directly and from its own run.
func TestWalkRemembersGuardians(t *testing.T) {
	self, _ := lookUpProcess(unix.Getpid())
	m := &members{}
	m.addRoots(self)
	s := newScanner(m)
	s.guardians = map[processID]bool{self[0].processID: true}
	s.publish()
	if !s.orWalk(nil).isGuardian[unix.Getpid()] {
		t.Error("the guardian counts as an ordinary process")
	}
}

// A short cleanup would start its worker and exit between two slow rounds.
func TestJobIsFollowedCloselyAfterEachWalk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rounds atomic.Int32
		replaceLookup(t, func(pid int) ([]listedProcess, error) { return []listedProcess{{processID{pid, 1}, 1}}, nil })
		replaceChildren(t, func(int) ([]int, error) {
			rounds.Add(1)
			return nil, nil
		})
		m := &members{}
		m.addRoots([]listedProcess{{processID{unix.Getpid(), 1}, 1}})
		s, gone := newScanner(m), make(chan struct{})
		go s.follow(gone)
		defer synctest.Wait()
		defer close(gone)
		if time.Sleep(time.Minute); rounds.Load() != 0 {
			t.Errorf("%d rounds without a stall", rounds.Load())
		}
		for range 2 {
			s.orWalk(nil)
			s.publish() // the next stall can follow at once
			rounds.Store(0)
			if time.Sleep(maxPollPause / 2); rounds.Load() < 2 {
				t.Errorf("%d rounds have followed the walk", rounds.Load())
			}
			time.Sleep(time.Minute)
		}
	})
}

// Two workers hang in their exec, one after the other, and their parent exits meanwhile.
func TestWorkersThatHangAreKeptAfterTheirParentExits(t *testing.T) {
	var lookups stalledListing
	var command atomic.Int64
	var hanging sync.Map
	replaceLookup(t, func(pid int) ([]listedProcess, error) {
		if statOf(pid).PPID == int(command.Load()) {
			hanging.Store(pid, true)
			lookups.wait()
		}
		return lookUpProcess(pid)
	})
	s, p, worker, l := startStalled(t, `trap 'env -i sleep 100 & echo $! >&9' TERM; sleep 100 & echo $! >&9; while :; do wait; done`)
	p.scanner.orWalk(nil)
	command.Store(int64(p.pid))
	var late []int
	lookups.stallAt(t, func() {
		for range 2 {
			unix.Kill(p.pid, unix.SIGTERM)
			pid := s.readPID()
			t.Cleanup(func() { unix.Kill(pid, unix.SIGKILL) })
			late = append(late, pid)
			harness.Poll(t, "the worker's lookup", func() bool {
				_, begun := hanging.Load(pid)
				return begun
			})
		}
	})
	unix.Kill(worker, unix.SIGKILL)
	unix.Kill(p.pid, unix.SIGKILL)
	s.awaitStatus()
	l.resume()
	if p.check(); isClosed(p.Gone()) {
		t.Fatal("the job counts as gone while its workers are looked up")
	}
	lookups.resume()
	harness.Poll(t, "both workers to be known", func() bool {
		known := s.Children()
		return slices.Contains(known, late[0]) && slices.Contains(known, late[1])
	})
}

// newScannerOfTestProcess knows only this process.
func newScannerOfTestProcess(t *testing.T) (*scanner, processID) {
	self, err := lookUpProcess(unix.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	m := &members{}
	m.addRoots(self)
	return newScanner(m), self[0].processID
}

// The child could exit before the next round, and orphan its own child.
func TestGrandchildIsAdmittedInTheSameRound(t *testing.T) {
	script, job := startTracked(t, polling, `sleep 100 & echo $! >&9; wait`)
	grandchild := script.readPID()
	s, _ := newScannerOfTestProcess(t)
	s.admit(job.commandPID(), nil)
	harness.Poll(t, "the lookups to end", func() bool { return !s.admittedSince(time.Now()) })
	if _, known := s.lastSnapshot().byPID[grandchild]; !known {
		t.Error("the grandchild is missed")
	}
}

// Each lookup that hangs occupies a thread.
func TestChildThatHangsIsLookedUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, self := newScannerOfTestProcess(t)
		var lookups atomic.Int32
		resumed := make(chan struct{})
		replaceChildren(t, func(int) ([]int, error) { return []int{math.MaxInt32}, nil })
		replaceLookup(t, func(pid int) ([]listedProcess, error) {
			if pid != self.pid {
				lookups.Add(1)
				<-resumed
			}
			return nil, nil
		})
		s.admitChildren(self, nil)
		s.admitChildren(self, nil)
		synctest.Wait()
		if lookups.Load() != 1 {
			t.Errorf("%d lookups wait for one child", lookups.Load())
		}
		close(resumed)
		synctest.Wait()
		if s.admittedSince(time.Now()) {
			t.Error("a child that has exited keeps the job from being gone")
		}
	})
}

var (
	replaceLookup   = replaceable(&lookUpJobProcess)
	replaceChildren = replaceable(&listJobChildren)
)

// replaceable returns a function that replaces *f for one test. A lookup of an earlier test's job may still be reading *f.
func replaceable[T any](f *func(int) (T, error)) func(*testing.T, func(int) (T, error)) {
	original := *f
	var current atomic.Pointer[func(int) (T, error)]
	current.Store(&original)
	*f = func(pid int) (T, error) { return (*current.Load())(pid) }
	return func(t *testing.T, replacement func(int) (T, error)) {
		current.Store(&replacement)
		t.Cleanup(func() { current.Store(&original) })
	}
}

func TestChildSeenDuringTheLastListingKeepsTheJob(t *testing.T) {
	const child = math.MaxInt32
	for name, see := range map[string]func(*scanner){
		"in its lookup": func(s *scanner) { s.admitting[child] = true },
		"looked up": func(s *scanner) {
			s.remember(nil, &snapshot{byPID: map[int]listedProcess{child: {processID{child, 1}, 1}}})
		},
		"none": func(*scanner) {},
	} {
		p, listings := &polledTree{gone: make(chan struct{})}, 0
		p.scanner = newScanner(&members{hasEnvEntry: hasEnvEntry, list: func() ([]listedProcess, error) {
			listings++
			if listings == 3 {
				see(p.scanner)
			}
			return nil, nil
		}})
		if p.check(); isClosed(p.gone) != (name == "none") || listings != 3 {
			t.Errorf("%s: gone: %t, after %d listings", name, isClosed(p.gone), listings)
		}
	}
}

func TestExitedProcessesAreForgotten(t *testing.T) {
	self, _ := lookUpProcess(unix.Getpid())
	exited := listedProcess{processID{math.MaxInt32, 1}, unix.Getpid()}
	s := newScanner(&members{list: func() ([]listedProcess, error) { return self, nil }})
	adopted := func() (count int) {
		for range s.members.adopted.Range {
			count++
		}
		return count
	}
	s.remember(nil, &snapshot{byPID: map[int]listedProcess{self[0].pid: self[0], exited.pid: exited}})
	if known := s.forget(hasExited).byPID; len(known) != 1 || known[self[0].pid] != self[0] {
		t.Errorf("in a stall: %v are known", known)
	}
	if s.members.update(); len(s.members.byPID) != 1 || adopted() != 0 {
		t.Errorf("after a listing: %v are members, and %d adopted", s.members.byPID, adopted())
	}
}

// A parent that hangs in an exec cannot reap, so every round lists its exited child again.
func TestParentThatHangsIsLookedUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, self := newScannerOfTestProcess(t)
		var waiting atomic.Int32
		resumed := make(chan struct{})
		defer close(resumed)
		replaceChildren(t, func(int) ([]int, error) { return []int{math.MaxInt32}, nil })
		replaceLookup(t, func(pid int) ([]listedProcess, error) {
			if pid == self.pid {
				waiting.Add(1)
				<-resumed
			}
			return nil, nil
		})
		for range 240 {
			s.admitChildren(self, nil)
			time.Sleep(maxPollPause)
		}
		if waiting.Load() != 1 {
			t.Errorf("%d lookups wait for one parent", waiting.Load())
		}
	})
}

func TestListingKeepsChildOfForgottenProcess(t *testing.T) {
	parent := listedProcess{processID{math.MaxInt32, 1}, 1}
	child := listedProcess{processID{unix.Getpid(), 1}, parent.pid}
	var s *scanner
	s = newScanner(&members{hasEnvEntry: hasEnvEntry, list: func() ([]listedProcess, error) {
		s.forget(hasExited) // both are read; the parent exits while the listing stalls
		return []listedProcess{parent, child}, nil
	}})
	s.remember(nil, &snapshot{byPID: map[int]listedProcess{parent.pid: parent}})
	if _, known := s.scan((*members).update).byPID[child.pid]; !known {
		t.Error("the child is missed")
	}
}
