package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/child"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
	"holdfast/cmd/holdfast/internal/supervise"
)

// runner holds the locks of a run and its command. It is owned by one goroutine.
type runner struct {
	app               *cli.App
	flags             *runFlags
	environ           []string // see App.JobEnviron
	keys              []string // in the order given
	locks             runLocks // in ascending order
	ahead             lookahead
	lost              context.Context // ends when the first lock ends
	reportLoss        context.CancelFunc
	losses            chan error // receives why each lock has ended; has room for all
	signals           <-chan os.Signal
	contentionNotices chan string   // receives a key that other clients wait for
	extensionNotices  chan struct{} // signalled when a lease may have changed
	options           supervise.Options
	process           child.Process
	warnings          *warningPrinter
	explainer         *lockcmd.WaitExplainer
	grantedAt         time.Time // of the last lock
}

// supervise connects package supervise to the command and the locks, until the locks are released.
// It returns the error that carries the exit code.
func (r *runner) supervise(ctx context.Context, job *supervise.Job) error {
	gone := r.process.Gone()
	var result supervise.Event // of the last step's actions
	for {
		event := result
		if event == nil {
			event = r.nextEvent(job, gone)
		}
		if event == (supervise.Gone{}) {
			gone = nil
		}
		result = nil
		for _, action := range job.Step(time.Now(), r.locks.leases(), event) {
			if exit, ok := action.(supervise.Exit); ok {
				if exit.Code == cli.ExitLost {
					exit.Err = errors.Join(exit.Err, r.locks.each(runLock.stopExtending))
				}
				return exitErrorOf(exit)
			}
			result = cmp.Or(r.carryOut(ctx, action), result)
		}
	}
}

// nextEvent waits for an event.
func (r *runner) nextEvent(job *supervise.Job, gone <-chan struct{}) supervise.Event {
	if len(r.process.Overdue()) > 0 { // before the exit that it has caused
		return supervise.Overdue{Signal: supervise.Signal(<-r.process.Overdue())}
	}
	var tick <-chan time.Time
	if at := job.NextTick(); !at.IsZero() {
		tick = time.After(time.Until(at))
	}
	select {
	case <-tick:
		return supervise.Tick{}
	case received := <-r.signals:
		sig := received.(syscall.Signal)
		return supervise.Signalled{Signal: supervise.Signal(sig), FromTerminal: child.FromTerminal(sig)}
	case key := <-r.contentionNotices:
		return supervise.Contended{Key: key}
	case <-r.extensionNotices:
		return supervise.Extended{}
	case err := <-r.losses:
		return supervise.Lost{Err: err}
	case sig := <-r.process.Overdue():
		return supervise.Overdue{Signal: supervise.Signal(sig)}
	case status := <-r.process.Exited():
		return supervise.Exited{Code: status.Code, Signal: supervise.Signal(status.Signal), Interrupted: status.Interrupted}
	case <-gone:
		if len(r.process.Overdue())+len(r.process.Exited()) > 0 { // they were sent first
			return r.nextEvent(job, nil)
		}
		return supervise.Gone{}
	}
}

// carryOut performs an action, and returns its result if it has one.
func (r *runner) carryOut(ctx context.Context, action supervise.Action) (result supervise.Event) {
	switch a := action.(type) {
	case supervise.SignalCommand:
		if err := r.process.Signal(syscall.Signal(a.Signal)); err != nil {
			r.warnings.warn("pass %s on: %v", cli.SignalName(syscall.Signal(a.Signal)), err)
		}
	case supervise.SignalAll:
		r.process.SignalAll(syscall.Signal(a.Signal))
	case supervise.SetDeadline:
		r.process.SetDeadline(child.Deadline(a.Deadline))
	case supervise.CheckHandler:
		return supervise.HandlerChecked{Found: r.process.HasHandler(syscall.Signal(a.Signal))}
	case supervise.Detach:
		r.process.Detach()
	case supervise.Warn:
		r.warnings.warn("%s", a.Text)
	case supervise.WarnOfLeftovers:
		if pids := r.process.Children(); len(pids) > 0 {
			r.warnings.warnAlways("processes that the command left behind still run (pid %s): %s", strings.Trim(fmt.Sprint(pids), "[]"), a.Consequence)
		}
	case supervise.Release:
		return supervise.Released{NotHeld: r.locks.each(func(l runLock) error { return r.release(ctx, l) })}
	}
	return nil
}

func exitErrorOf(exit supervise.Exit) error {
	if exit.Code == cli.ExitOK {
		return nil
	}
	return cli.ExitWith(exit.Code, exit.Err)
}
