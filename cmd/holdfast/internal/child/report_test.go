//go:build linux && !maclogic

package child

import (
	"bytes"
	"encoding/gob"
	"io"
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// The guardian's signal can orphan a new process before its parent has walked the job. Here the
// parent never walks, and the command stays, so its exit reports nothing.
func TestGuardianReportsTheProcessesThatItFindsInAStall(t *testing.T) {
	s, p, _, _ := startStalled(t, `trap 'env -i sleep 100 & echo $! >&9' USR1; sleep 100 & echo $! >&9; while :; do wait; done`)
	unix.Kill(p.pid, unix.SIGUSR1)
	late := s.readPID()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer w.Close()
		sendEvents(gob.NewEncoder(w), s.Process.(*watchdog), true)
	}()
	known := newMembers("", listProcesses, hasEnvEntry)
	own := &polledTree{scanner: newScanner(known), exited: make(chan Status, 1), gone: make(chan struct{})}
	own.exited <- Status{}
	g := &guardedProcess{guardian: own, exited: make(chan Status, 2), gone: make(chan struct{})}
	go g.wait(gob.NewDecoder(r), r)
	s.Signal(unix.SIGCONT)
	harness.Poll(t, "the parent to know the late worker", func() bool {
		return own.scanner.scan((*members).update).startTimes()[late] != 0
	})
	if len(g.exited) > 0 {
		t.Error("the report counts as the command's exit")
	}
}

// A suspended parent reads nothing, so the first report blocks while the guardian follows the job.
func TestGuardianReportsFollowedProcessesOnceItsParentReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := followHangingParent(t)
		job := &polledTree{scanner: h.scanner, gone: make(chan struct{})}
		r, w := io.Pipe()
		go func() {
			defer w.Close()
			sendEvents(gob.NewEncoder(w), &watchdog{job: job}, true)
		}()
		h.resume(t, parentPID)
		h.start(childPID, parentPID, 2)
		h.start(grandchildPID, childPID, 3)
		h.wantKnown(t, parentPID, childPID, grandchildPID)

		time.AfterFunc(time.Second, func() { close(job.gone) })
		var last jobEvent
		for in := gob.NewDecoder(r); ; {
			var e jobEvent
			if in.Decode(&e) != nil {
				break
			}
			last = e
		}
		if want := map[int]int64{parentPID: 1, childPID: 2, grandchildPID: 3}; !last.Found || !maps.Equal(last.Remaining, want) {
			t.Errorf("the last event is %+v, want a report of %v", last, want)
		}
	})
}

func TestGuardianReportsNothingButTheExitToAnOlderRun(t *testing.T) {
	s, job := startTracked(t, polling, `exec sleep 100`)
	job.(*polledTree).scanner.orWalk(nil)
	s.Signal(unix.SIGTERM)
	var sent bytes.Buffer
	sendEvents(gob.NewEncoder(&sent), s.Process.(*watchdog), false)
	var first jobEvent
	if err := gob.NewDecoder(&sent).Decode(&first); err != nil || first.Exited.Signal != unix.SIGTERM {
		t.Errorf("the first event is %+v; error %v", first, err)
	}
}

func TestRunAsksForTheProcessesFoundInAStall(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	asked := make(chan bool, 1)
	go func() {
		socket := os.NewFile(uintptr(fds[1]), "parent")
		defer socket.Close()
		var request startRequest
		gob.NewDecoder(socket).Decode(&request)
		asked <- request.ReportFound
	}()
	guardian := &polledTree{exited: make(chan Status, 1), gone: make(chan struct{})}
	guardian.exited <- Status{}
	p, _ := startGuarded(guardian, os.NewFile(uintptr(fds[0]), "guardian"), &Command{}, Deadline{})
	<-p.Gone()
	if !<-asked {
		t.Error("the guardian is not asked")
	}
}

// A script stands in for the guardian. Of the two reported PIDs, one has been reused.
func TestTakeoverInAStallKillsTheReportedProcesses(t *testing.T) {
	orphan, orphanJob := startTracked(t, polling, `exec sleep 100`)
	stranger, strangerJob := startTracked(t, polling, reporter)
	strangerPID := stranger.readPID()
	report := orphanJob.(*polledTree).remaining()
	report[strangerPID] = 1
	var events bytes.Buffer
	gob.NewEncoder(&events).Encode(jobEvent{Found: true, Remaining: report})

	_, guardian, _, l := startStalled(t, `sleep 100 & echo $! >&9; wait`)
	unix.Kill(guardian.pid, unix.SIGKILL)
	g := &guardedProcess{guardian: guardian, exited: make(chan Status, 1), gone: make(chan struct{})}
	go g.wait(gob.NewDecoder(&events), nil)
	if status := orphan.awaitStatus(); status.Signal != unix.SIGKILL {
		t.Errorf("the orphan ended with %+v", status)
	}
	l.resume()
	<-g.Gone()
	stranger.wantUnsignalled(strangerJob, strangerPID)
}

// The report can be much older than this process's last listing.
func TestReportedPIDsAreCheckedForReuse(t *testing.T) {
	current := listedProcess{processID{childPID, 3}, parentPID}
	s := newScanner(&members{byPID: map[int]listedProcess{childPID: current}, listedAt: time.Now()})
	s.addReported(map[int]int64{parentPID: 1, childPID: 2})
	last := s.lastSnapshot()
	if time.Since(last.listedAt) < time.Hour || last.byPID[childPID] != current || !last.has(parentPID) {
		t.Errorf("the snapshot from %v has %v", last.listedAt, last.byPID)
	}
}

// The first report lacks the orphan, and the command's exit follows the last one.
func TestTakeoverInAStallFirstStopsTheProcessesOfTheLastReport(t *testing.T) {
	orphan, orphanJob := startTracked(t, polling, `exec sleep 100`)
	var events bytes.Buffer
	out := gob.NewEncoder(&events)
	out.Encode(jobEvent{Found: true, Remaining: map[int]int64{parentPID: 1}})
	out.Encode(jobEvent{Found: true, Remaining: orphanJob.(*polledTree).remaining()})
	out.Encode(jobEvent{Exited: Status{Signal: unix.SIGTERM}})

	_, guardian, _, l := startStalled(t, `sleep 100 & echo $! >&9; wait`)
	guardian.killMargin = time.Hour
	g := &guardedProcess{guardian: guardian, exited: make(chan Status, 1), gone: make(chan struct{})}
	unix.Kill(guardian.pid, unix.SIGKILL)
	go g.wait(gob.NewDecoder(&events), nil)
	harness.Poll(t, "the orphan to stop", func() bool { return statOf(orphanJob.commandPID()).State == "T" })
	l.resume()
	if status := orphan.awaitStatus(); status.Signal != unix.SIGKILL {
		t.Errorf("the orphan ended with %+v", status)
	}
	<-g.Gone()
}

// The listing shows an earlier process with the reported PID.
func TestReportReplacesAnEarlierProcessWithItsPID(t *testing.T) {
	s := newScanner(&members{byPID: map[int]listedProcess{childPID: {processID{childPID, 2}, parentPID}}})
	s.addReported(map[int]int64{childPID: 3})
	if started := s.lastSnapshot().startTimes()[childPID]; started != 3 {
		t.Errorf("the snapshot has the process with start time %d, want 3", started)
	}
}

func TestListingFromBeforeTheReportKeepsTheReportedProcesses(t *testing.T) {
	s := newScanner(&members{listedAt: time.Now().Add(-time.Second)})
	s.addReported(map[int]int64{childPID: 2})
	s.publish()
	if !s.lastSnapshot().has(childPID) {
		t.Error("the reported process is forgotten")
	}
}
