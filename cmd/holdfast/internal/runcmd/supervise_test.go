package runcmd

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/supervise"
)

// fakeJob is a child.Process that ignores signals, and records whether its deadline has ever
// passed.
type fakeJob struct {
	child.Process
	overdue        chan syscall.Signal
	exited         chan child.Status
	gone           chan struct{}
	deadline       child.Deadline
	deadlineMissed bool
	detached       bool
}

func (j *fakeJob) Overdue() <-chan syscall.Signal { return j.overdue }
func (j *fakeJob) Exited() <-chan child.Status    { return j.exited }
func (j *fakeJob) Gone() <-chan struct{}          { return j.gone }
func (j *fakeJob) Children() []int                { return []int{42} }
func (j *fakeJob) Detach()                        { j.detached = true }
func (j *fakeJob) SignalAll(syscall.Signal)       {}

func (j *fakeJob) SetDeadline(d child.Deadline) {
	j.deadlineMissed = j.deadlineMissed || j.deadline.Passed(time.Now())
	j.deadline = d
}

// superviseFixture runs runner.supervise on a fakeJob, on a fake clock.
type superviseFixture struct {
	server       *holdfasttest.Server
	job          *fakeJob
	warnings     chan string
	done         chan struct{} // closed when supervise has returned
	muteNextConn atomic.Bool   // the next connection that is written to starts to drop all writes
	delayWrites  atomic.Bool   // delay every write by 1.1 s
}

func startSuperviseFixture(t *testing.T, lease time.Duration, moreKeys ...string) *superviseFixture {
	s := &superviseFixture{server: holdfasttest.New(t), warnings: make(chan string, maxQueuedWarnings), done: make(chan struct{})}
	r := &runner{
		app: &cli.App{Quiet: true}, flags: &runFlags{}, warnings: &warningPrinter{quiet: true, queue: s.warnings},
		losses: make(chan error, 1+len(moreKeys)), extensionNotices: make(chan struct{}, 1),
		options: supervise.Options{
			Platform: supervise.Platform{HasSignals: true},
			OnLost:   supervise.OnLostTerm, Schedule: supervise.NewSchedule(lease, supervise.OnLostTerm, 5*time.Second),
		},
	}
	c := s.server.Client(client.WithObserver(r.onClientEvent), client.WithDialer(s.dial))
	r.lost, r.reportLoss = context.WithCancel(context.Background())
	for _, key := range append(moreKeys, "job") {
		lock, err := c.Acquire(t.Context(), key, client.WithLease(lease))
		if err != nil {
			t.Fatal(err)
		}
		r.keep(lock)
		time.Sleep(time.Duration(len(moreKeys)) * lease / 12) // so that the leases end at different times
	}
	s.job = &fakeJob{
		overdue: make(chan syscall.Signal, 1), exited: make(chan child.Status, 1), gone: make(chan struct{}),
		deadline: child.Deadline(r.options.Schedule.Deadline(r.locks.leases().FirstToExpire().Until)),
	}
	r.process = s.job
	go func() {
		defer close(s.done)
		r.supervise(context.Background(), supervise.NewJob(&r.options, time.Now()))
	}()
	synctest.Wait()
	return s
}

func (s *superviseFixture) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := s.server.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &faultyConn{Conn: conn, fixture: s}, nil
}

// endJob lets the job exit and reports whether its deadline passed at any time.
func (s *superviseFixture) endJob() (missed bool) {
	ended := time.Now()
	s.job.exited <- child.Status{}
	close(s.job.gone)
	<-s.done
	return s.job.deadlineMissed || s.job.deadline.Passed(ended)
}

func (s *superviseFixture) hasReturned() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// faultyConn drops or delays writes.
type faultyConn struct {
	net.Conn
	fixture    *superviseFixture
	dropWrites atomic.Bool
}

func (c *faultyConn) Write(b []byte) (int, error) {
	if c.dropWrites.Load() || c.fixture.muteNextConn.Swap(false) {
		c.dropWrites.Store(true)
		return len(b), nil
	}
	if c.fixture.delayWrites.Load() {
		late := slices.Clone(b)
		time.AfterFunc(1100*time.Millisecond, func() { c.Conn.Write(late) })
		return len(b), nil
	}
	return c.Conn.Write(b)
}

const unkillableTimeout = 5 * time.Second // as the manual says

func TestUnkillableJobKeepsTheLockUntilItIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSuperviseFixture(t, 6*time.Second)
		defer s.endJob()
		s.job.overdue <- syscall.SIGKILL
		time.Sleep(time.Minute + time.Second/2) // between two extensions
		if s.hasReturned() || len(s.server.Holders("job")) != 1 {
			t.Fatal("the lock was given up while the job runs")
		}
		s.server.Expire("job")
		time.Sleep(time.Second + unkillableTimeout + time.Millisecond)
		if !s.hasReturned() {
			t.Error("run still waits although the lock is lost")
		}
	})
}

func TestUnkillableJobKeepsTheRemainingLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSuperviseFixture(t, 6*time.Second, "other")
		defer s.endJob()
		s.server.Expire("other")
		time.Sleep(2 * time.Second)
		s.job.overdue <- syscall.SIGKILL
		time.Sleep(time.Minute)
		if s.hasReturned() || len(s.server.Holders("job")) != 1 {
			t.Fatal("the remaining lock was given up while the job runs")
		}
		if len(s.warnings) != 1 || !strings.Contains(<-s.warnings, "the lock is kept until they end") {
			t.Error("run does not say, once, why it keeps the remaining lock")
		}
		s.server.Expire("job")
		time.Sleep(time.Second + unkillableTimeout + time.Millisecond)
		if !s.hasReturned() {
			t.Error("run still waits although all locks are lost")
		}
	})
}

// The extensions of the remaining lock must not call off the termination, and must keep SIGKILL
// within that lock's lease.
func TestDeadlineAfterOneOfSeveralLocksIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = 6 * time.Second
		s := startSuperviseFixture(t, lease, "other")
		s.server.Expire("other")
		time.Sleep(3 * lease)
		s.endJob()
		if d, now := s.job.deadline, time.Now(); !d.Passed(now) || !d.Kill.After(now) || !d.Kill.Before(now.Add(lease)) {
			t.Errorf("deadline %+v at %v", d, now)
		}
	})
}

func TestLateResponsesMoveTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSuperviseFixture(t, 4*time.Second)
		s.delayWrites.Store(true)
		time.Sleep(20 * time.Second)
		if s.endJob() {
			t.Error("the job's deadline has passed")
		}
	})
}

func TestJobSurvivesOneSilentConnection(t *testing.T) {
	for _, lease := range []time.Duration{time.Second, 1800 * time.Millisecond, 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := startSuperviseFixture(t, lease)
			s.muteNextConn.Store(true)
			time.Sleep(5 * lease)
			if s.endJob() || s.muteNextConn.Load() {
				t.Errorf("lease %v: the job's deadline has passed, or nothing was sent", lease)
			}
		})
	}
}

func TestOverdueStartIsNotAcquired(t *testing.T) {
	err := startExitError(&child.StartError{Reason: child.ErrOverdue, Cause: child.ErrOverdue})
	if exitCodeOf(err) != cli.ExitNotAcquired {
		t.Errorf("error %v; want exit code %d", err, cli.ExitNotAcquired)
	}
}

// Ctrl-C goes to the command and to run in no fixed order.
func TestInterruptJustAfterTheExitKeepsTheJob(t *testing.T) {
	for _, interrupt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			job := &fakeJob{exited: make(chan child.Status), gone: make(chan struct{})}
			signals := make(chan os.Signal)
			r := &runner{options: supervise.Options{ReleaseOnExit: true}, warnings: &warningPrinter{}, signals: signals, process: job}
			go r.supervise(t.Context(), supervise.NewJob(&r.options, time.Now()))
			job.exited <- child.Status{Code: 1}
			time.Sleep(50 * time.Millisecond)
			if interrupt {
				signals <- syscall.SIGINT
			}
			time.Sleep(time.Second)
			close(job.gone)
			synctest.Wait()
			if job.detached == interrupt {
				t.Errorf("interrupted: %t, detached: %t", interrupt, job.detached)
			}
		})
	}
}

// If Gone came first, a failed command would count as a success. A select picks at random, hence the loop.
func TestExitIsHandledBeforeTheJobIsGone(t *testing.T) {
	job := &fakeJob{exited: make(chan child.Status, 1), gone: make(chan struct{})}
	close(job.gone)
	r := &runner{process: job}
	for range 100 {
		job.exited <- child.Status{Code: 3}
		if got := r.nextEvent(supervise.NewJob(&r.options, time.Now()), job.gone); got != (supervise.Exited{Code: 3}) {
			t.Fatalf("the first event is %#v; want the exit", got)
		}
	}
}
