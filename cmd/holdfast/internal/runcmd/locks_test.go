package runcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
	"holdfast/cmd/holdfast/internal/supervise"
)

const shortLease = 6 * time.Second

var threeKeys = []string{"a", "b", "c"}

// keysFixture is a runner for threeKeys.
type keysFixture struct {
	*runner
	t            *testing.T
	server       *holdfasttest.Server
	job          *fakeJob
	state        *supervise.Job // set by forEachShortKey
	short, other runLock        // set by forEachShortKey
}

func newKeysFixture(t *testing.T, policy supervise.LostPolicy) (*keysFixture, *client.Client) {
	f := &keysFixture{t: t, server: holdfasttest.New(t), job: new(fakeJob)}
	f.runner = &runner{
		app: cli.NewApp("test", nil, io.Discard, io.Discard), keys: threeKeys, process: f.job,
		flags:    &runFlags{onLost: policy, killAfter: time.Second, lock: lockcmd.Flags{Lease: shortLease, Wait: -1}},
		warnings: &warningPrinter{quiet: true}, extensionNotices: make(chan struct{}, 1), losses: make(chan error, len(threeKeys)),
	}
	f.options = f.flags.superviseOptions(threeKeys[0])
	f.options.Schedule = supervise.NewSchedule(shortLease, policy, time.Second)
	f.runner.app.Quiet = true
	f.runner.explainer = lockcmd.NewWaitExplainer(f.runner.app, &f.runner.flags.lock)
	f.lost, f.reportLoss = context.WithCancel(context.Background())
	return f, f.server.Client(client.WithObserver(f.onClientEvent))
}

// forEachShortKey runs test on a fake clock, once for each position of the lease that ends first. That
// one is shortLease, the others are an hour, and none is extended.
func forEachShortKey(t *testing.T, policy supervise.LostPolicy, test func(f *keysFixture)) {
	for i, short := range threeKeys {
		t.Run(fmt.Sprint(policy, "/", short), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, c := newKeysFixture(t, policy)
				for j, key := range threeKeys {
					lease := time.Hour
					if j == i {
						lease = shortLease
					}
					lock, err := c.Acquire(t.Context(), key, client.WithLease(lease))
					if err != nil {
						t.Fatal(err)
					}
					f.keep(lock)
					f.locks[j].extender.stop()
				}
				f.short, f.other = f.locks[i], f.locks[(i+1)%len(threeKeys)]
				f.state = supervise.NewJob(&f.options, time.Now())
				test(f)
			})
		})
	}
}

// lose ends l at the server, and waits until the runner has been told.
func (f *keysFixture) lose(l runLock) {
	f.server.Expire(l.Key())
	<-f.lost.Done()
}

// step handles an event, and returns its last warning as an error.
func (f *keysFixture) step(e supervise.Event) (warning error) {
	for _, action := range f.state.Step(time.Now(), f.locks.leases(), e) {
		if w, ok := action.(supervise.Warn); ok {
			warning = errors.New(w.Text)
		}
		f.carryOut(f.t.Context(), action)
	}
	return warning
}

func (f *keysFixture) onLost() error { return f.step(supervise.Lost{Err: <-f.losses}) }

func (f *keysFixture) onOverdue() error { return f.step(supervise.Overdue{Signal: supervise.SIGTERM}) }

func (f *keysFixture) onMaxHold() {
	f.options.MaxHold = time.Hour
	f.state = supervise.NewJob(&f.options, time.Now().Add(-time.Hour))
	f.step(supervise.Tick{})
}

// deadline returns the deadline that an extension sets.
func (f *keysFixture) deadline() child.Deadline {
	f.step(supervise.Extended{})
	return f.job.deadline
}

func (f *keysFixture) deadlineOf(until time.Time) child.Deadline {
	return child.Deadline(f.options.Schedule.Deadline(until))
}

// finish ends the job, and supervises it until run exits.
func (f *keysFixture) finish(ctx context.Context, status child.Status) error {
	f.job.exited, f.job.gone = make(chan child.Status, 1), make(chan struct{})
	f.job.exited <- status
	close(f.job.gone)
	return f.supervise(ctx, f.state)
}

func (f *keysFixture) wantDeadline(got, want child.Deadline) {
	if f.t.Helper(); !got.Term.Equal(want.Term) || !got.Kill.Equal(want.Kill) {
		f.t.Errorf("deadline %v; want %v", got, want)
	}
}

func (f *keysFixture) wantAllFree() {
	f.t.Helper()
	for _, key := range f.keys {
		if len(f.server.Holders(key)) > 0 {
			f.t.Errorf("%q is still held", key)
		}
	}
}

func (f *keysFixture) wantNamed(err error, l runLock) {
	if f.t.Helper(); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", l.Key())) {
		f.t.Errorf("error %v; want one that names %q", err, l.Key())
	}
}

func TestDeadlineFollowsTheLeaseThatEndsFirst(t *testing.T) {
	for _, policy := range []supervise.LostPolicy{supervise.OnLostTerm, supervise.OnLostKill} {
		forEachShortKey(t, policy, func(f *keysFixture) {
			f.wantDeadline(f.deadline(), f.deadlineOf(f.short.Until()))
			if err := f.short.Extend(f.t.Context(), 2*time.Hour); err != nil {
				f.t.Fatal(err)
			}
			f.wantDeadline(f.deadline(), f.deadlineOf(f.other.Until()))
		})
	}
}

func TestDeadlineAfterALossFollowsTheRemainingLeases(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		f.lose(f.other)
		f.wantNamed(f.onLost(), f.other)
		f.wantDeadline(f.job.deadline, child.Deadline{Term: time.Now(), Kill: f.deadlineOf(f.short.Until()).Kill})
	})
	forEachShortKey(t, supervise.OnLostKill, func(f *keysFixture) {
		f.lose(f.other)
		f.onLost()
		f.wantDeadline(f.job.deadline, child.Deadline{Kill: time.Now()})
	})
}

// The deadline of the short lease is already ending the command, and a loss must not postpone SIGKILL.
func TestLossLeavesADeadlineThatHasPassed(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		f.job.deadline = f.deadlineOf(f.short.Until())
		want := f.job.deadline
		<-f.lost.Done()
		f.onLost()
		f.wantDeadline(f.job.deadline, want)
	})
}

func TestOverdueNamesTheLeaseThatEndsFirst(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		f.wantNamed(f.onOverdue(), f.short)
	})
}

func TestMaxHoldKillsBeforeAnyLeaseEnds(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		f.onMaxHold()
		kill := f.deadlineOf(f.short.Until()).Kill
		f.wantDeadline(f.job.deadline, child.Deadline{Term: time.Now(), Kill: kill})
		if reason := f.onOverdue(); reason != nil {
			f.t.Errorf("the SIGTERM of --max-hold counts as %q", reason)
		}
		time.Sleep(time.Until(kill))
		f.wantNamed(f.onOverdue(), f.short)
	})
}

// The extension came too late for the command, but the lock was never lost.
func TestLateExtensionDecidesTheExitCode(t *testing.T) {
	for _, maxHoldReached := range []bool{false, true} {
		forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
			if maxHoldReached {
				f.onMaxHold()
			}
			time.Sleep(time.Until(f.deadlineOf(f.short.Until()).Kill))
			f.onOverdue()
			if err := f.short.Extend(f.t.Context(), time.Hour); err != nil {
				f.t.Fatal(err)
			}
			err := f.finish(f.t.Context(), child.Status{Code: 1})
			if exitCodeOf(err) != cli.ExitLost {
				f.t.Errorf("error %v; want exit code %d", err, cli.ExitLost)
			}
			f.wantAllFree()
		})
	}
}

func TestFinishWaitsForAnyLeaseThatIsAboutToEnd(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		time.Sleep(shortLease - time.Second)
		f.onOverdue()
		err := f.finish(f.t.Context(), child.Status{})
		if f.wantNamed(err, f.short); !errors.Is(err, client.ErrNotHeld) {
			f.t.Errorf("error %v; want the loss", err)
		}
		time.Sleep(time.Second) // the lease ends later at the server
		f.wantAllFree()
	})
}

// The command has succeeded, but one of its keys was lost so late that only the release shows it.
func TestFinishReportsAnyKeyThatWasNotHeld(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		if err := f.server.Client().Release(f.t.Context(), f.short.Key(), f.short.Token()); err != nil {
			f.t.Fatal(err)
		}
		err := f.finish(f.t.Context(), child.Status{})
		if exitCodeOf(err) != cli.ExitLost {
			f.t.Errorf("error %v; want exit code %d", err, cli.ExitLost)
		}
		f.wantNamed(err, f.short)
		f.wantAllFree()
	})
}

func TestKeysAreHandledAtTheSameTime(t *testing.T) {
	forEachShortKey(t, supervise.OnLostTerm, func(f *keysFixture) {
		began := time.Now()
		err := f.locks.each(func(l runLock) error {
			if time.Sleep(time.Second); l == f.short {
				return fmt.Errorf("%q has failed", l.Key())
			}
			return nil
		})
		if f.wantNamed(err, f.short); time.Since(began) != time.Second {
			f.t.Errorf("three calls of a second took %v", time.Since(began))
		}
	})
}

func TestEveryKeyIsExtended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSuperviseFixture(t, shortLease, "a", "b")
		time.Sleep(5 * shortLease)
		for _, key := range []string{"a", "b", "job"} {
			if len(s.server.Holders(key)) != 1 {
				t.Errorf("%q has expired", key)
			}
		}
		if s.endJob() {
			t.Error("the job's deadline has passed")
		}
	})
}

// The extensions of an earlier key have stalled while run waited for the last.
func TestEveryLeaseIsFreshAtTheStart(t *testing.T) {
	for stalled := range len(threeKeys) - 1 {
		synctest.Test(t, func(t *testing.T) {
			f, c := newKeysFixture(t, supervise.OnLostTerm)
			last, err := f.server.Client().Acquire(t.Context(), "c")
			if err != nil {
				t.Fatal(err)
			}
			acquired := make(chan error)
			go func() { acquired <- f.acquire(t.Context(), c) }()
			time.Sleep(time.Second / 2)
			synctest.Wait()
			f.locks[stalled].extender.stop()
			time.Sleep(shortLease - time.Second)
			if err := last.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := <-acquired; err != nil {
				t.Error(err)
			}
			for _, l := range f.locks {
				if left := time.Until(l.Until()); left < f.options.Schedule.ExtendAtRemaining {
					t.Errorf("%q has %v left", l.Key(), left)
				}
			}
			f.abandon(t.Context())
			f.wantAllFree()
		})
	}
}
