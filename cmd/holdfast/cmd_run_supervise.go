package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
)

const (
	// detachDelay is how long run waits before it leaves processes behind. The command may have exited
	// because of a Ctrl-C that has yet to reach run.
	detachDelay = 100 * time.Millisecond
	// leftoverWarnDelay is how long processes may outlive the command before run warns that it
	// keeps the lock for them.
	leftoverWarnDelay = time.Second
	// unkillableTimeout limits the wait, after the lock is lost, for processes that survive SIGKILL
	// because they belong to another user or hang in the kernel.
	unkillableTimeout = 5 * time.Second
	// handlerPollInterval is the delay before each check for a handler of the --on-contended
	// signal. The first check is delayed too, because some systems cannot check, and some runtimes,
	// such as Go's, install handlers before the program is ready for the signal.
	handlerPollInterval = 200 * time.Millisecond
)

// runner supervises the command while it runs. It is owned by one goroutine.
type runner struct {
	app               *app
	flags             *runFlags
	environ           []string        // see jobEnviron
	keys              []string        // in the order given
	locks             runLocks        // in ascending order
	lost              context.Context // ends, with the reason as its cause, when the first lock ends
	reportLoss        context.CancelCauseFunc
	signals           <-chan os.Signal
	contentionNotices chan string   // receives a key that other clients wait for
	extensionNotices  chan struct{} // signalled when locks.until may have changed
	schedule          leaseSchedule
	process           child.Process
	warnings          *warningPrinter
	explainer         *waitExplainer
	grantedAt         time.Time // of the last lock

	commandExited  bool             // the command has exited; its descendants may still run
	lastForwarded  syscall.Signal   // the last termination signal that was forwarded
	otherForwarded []syscall.Signal // the other signals that were forwarded
	stopRequested  bool             // the command got a termination signal, from run or a terminal
	termSentToAll  bool             // the remaining processes have had SIGTERM
	yielding       bool             // the command got SIGTERM because others wait
	lostErr        error            // why the first lock was lost; nil while all are held
	abortErr       error            // why the command is being terminated; nil if it is not
	maxHoldReached bool             // the command is being terminated because of --max-hold
}

// supervise returns when the command and all its descendants have exited, or were detached by
// --release-on-exit. It gives up on processes that survive SIGKILL only if all locks are lost.
func (r *runner) supervise() (status child.Status) {
	lost, exited := r.lost.Done(), r.process.Exited()
	contended, contendedKey := r.contentionNotices, ""
	var notifyTimer, leftoverTimer, detachTimer, cleanupTimer, giveUp, maxHold <-chan time.Time
	if r.flags.maxHold > 0 {
		maxHold = time.After(r.flags.maxHold - time.Since(r.grantedAt))
	}
	for killed := false; ; {
		if killed && r.lostErr != nil && giveUp == nil {
			giveUp = time.After(unkillableTimeout)
		}
		select {
		case sig := <-r.signals:
			r.forwardSignal(sig.(syscall.Signal))
		case contendedKey = <-contended:
			contended, notifyTimer = nil, time.After(handlerPollInterval)
		case <-notifyTimer:
			notifyTimer = r.onContended(contendedKey)
		case <-r.extensionNotices:
			if len(r.locks.held()) > 0 {
				r.process.SetDeadline(r.deadline())
			}
		case <-lost:
			lost = nil
			r.onLost()
		case <-maxHold:
			r.onMaxHold()
		case sig := <-r.process.Overdue():
			r.onOverdue()
			if sig == syscall.SIGKILL {
				killed, leftoverTimer = true, time.After(leftoverWarnDelay)
			}
		case status = <-exited:
			exited, leftoverTimer = nil, time.After(leftoverWarnDelay)
			cleanupTimer = r.onExit(status)
			detachTimer = time.After(detachDelay)
		case <-detachTimer:
			if r.detaches() {
				r.process.Detach()
			} else if !child.AwaitsDaemons && cleanupTimer == nil && !r.termSentToAll {
				cleanupTimer = time.After(r.flags.killAfter)
			}
		case <-cleanupTimer:
			r.endLeftovers()
		case <-leftoverTimer:
			leftoverTimer = nil
			switch {
			case len(r.locks.held()) == 0:
			case r.maxHoldReached || r.flags.leavesDaemons():
				r.warnAboutLeftovers("the lock is kept until they end")
			default:
				r.warnAboutLeftovers("the lock is kept until they end (see --release-on-exit and --max-hold)")
			}
		case <-giveUp:
			if len(r.locks.held()) == 0 {
				r.warnAboutLeftovers("they could not be ended")
				return status
			}
			giveUp = nil // the remaining locks still protect the job, so check again later
		case <-r.process.Gone():
			if exited != nil {
				status = <-exited // sent before Gone was closed
			}
			if len(r.process.Overdue()) > 0 {
				r.onOverdue()
			}
			if r.detaches() && !r.flags.releaseOnExit && !r.warnings.quiet {
				r.warnAboutLeftovers("the lock is not kept for them")
			}
			return status
		}
	}
}

// deadline returns when to signal the command. After a loss that is now, and SIGKILL still comes
// before the lease of any remaining lock expires.
func (r *runner) deadline() (d child.Deadline) {
	switch {
	case r.lostErr == nil || r.flags.onLost == onLostIgnore:
		return r.schedule.deadline(r.locks.until())
	case r.flags.onLost == onLostKill:
		return child.Deadline{Kill: time.Now()}
	}
	if held := r.locks.held(); len(held) > 0 {
		d = r.schedule.deadline(held.until())
	}
	d.Term = time.Now()
	return d
}

// forwardSignal forwards sig to the command or, after it has exited, to its remaining descendants.
func (r *runner) forwardSignal(sig syscall.Signal) {
	r.stopRequested = r.stopRequested || isTerminationSignal(sig)
	switch {
	case child.FromTerminal(sig):
	case !r.commandExited:
		if err := r.process.Signal(sig); err != nil {
			r.warnings.warn("pass %s on: %v", signalName(sig), err)
		}
		if isTerminationSignal(sig) {
			r.lastForwarded = sig
		} else if !slices.Contains(r.otherForwarded, sig) {
			r.otherForwarded = append(r.otherForwarded, sig)
		}
	case isTerminationSignal(sig):
		r.signalAll(sig)
	}
}

func (r *runner) signalAll(sig syscall.Signal) {
	r.termSentToAll = r.termSentToAll || sig == syscall.SIGTERM
	r.process.SignalAll(sig)
}

// onContended sends the --on-contended signal. If the command has no handler yet, SIGUSR1 or
// SIGUSR2 would kill it, so onContended returns a retry timer instead.
func (r *runner) onContended(key string) (retry <-chan time.Time) {
	sig := contentionSignals[r.flags.onContended]
	switch {
	case r.detaches():
		return nil
	case isTerminationSignal(sig):
		r.yielding = true
	case r.commandExited:
		return nil
	case !r.process.HasHandler(sig):
		return time.After(handlerPollInterval)
	}
	r.forwardSignal(sig)
	r.warnings.warn("others wait for %q: the command was sent %s", key, signalName(sig))
	return nil
}

// onExit handles the command's exit. If a forwarded signal killed the command, its descendants get
// that signal too, as they would from a terminal. If it has yielded under --release-on-exit, onExit
// returns a timer for endLeftovers.
func (r *runner) onExit(status child.Status) (cleanupTimer <-chan time.Time) {
	r.commandExited = true
	if status.Signal != 0 && status.Signal == r.lastForwarded {
		r.signalAll(status.Signal)
	} else if r.yielding && r.flags.leavesDaemons() {
		cleanupTimer = time.After(r.flags.killAfter)
	}
	// macOS does not tell whether the command has a handler, so --on-contended usr1 can kill it.
	killedByRun := !child.AwaitsDaemons && slices.Contains(r.otherForwarded, status.Signal)
	r.stopRequested = r.stopRequested || killedByRun || status.Interrupted || isTerminationSignal(status.Signal)
	return cleanupTimer
}

// detaches reports whether the command's descendants are left alone. Those of an interrupted job are
// not, because they may still be cleaning up.
func (r *runner) detaches() bool {
	return r.commandExited && r.flags.leavesDaemons() && !r.stopRequested
}

// endLeftovers sends SIGTERM to the processes that remain after the command was stopped, unless the
// deadline is already terminating them. A daemon among them would keep the lock for ever.
func (r *runner) endLeftovers() {
	switch {
	case r.abortErr != nil || r.maxHoldReached:
		return
	case r.yielding:
		r.warnAboutLeftovers("sending them SIGTERM, because others wait for the lock")
	case child.HasSignals:
		r.warnAboutLeftovers("sending them SIGTERM, because the command was stopped")
	default:
		r.warnAboutLeftovers("killing them, because the command was interrupted")
	}
	r.process.SignalAll(syscall.SIGTERM)
}

// onMaxHold starts to terminate the job. The lease is extended until the job has exited, and still
// sets the latest time for SIGKILL if --kill-after fits into it.
func (r *runner) onMaxHold() {
	if r.abortErr != nil {
		return
	}
	r.maxHoldReached = true
	r.warnings.warn("--max-hold %s has passed: %s", shortDuration(r.flags.maxHold), describeEnding(shortDuration(r.flags.killAfter)))
	deadline := r.deadline()
	deadline.Term = time.Now()
	r.process.SetDeadline(deadline)
}

// onLost applies the --on-lost policy, unless the deadline is already terminating the command.
func (r *runner) onLost() {
	r.lostErr = context.Cause(r.lost)
	switch {
	case r.flags.onLost == onLostIgnore:
		r.warnings.warn("%v: the command continues without it", r.lostErr)
	case r.abortErr != nil || r.schedule.deadline(r.locks.until()).Passed(time.Now()):
	default:
		r.recordAbort(r.lostErr, r.flags.killAfter)
		r.process.SetDeadline(r.deadline())
	}
}

// onOverdue records that the lease deadline is terminating the command, unless --max-hold caused
// the signal.
func (r *runner) onOverdue() {
	if r.abortErr != nil {
		return
	}
	reason := fmt.Errorf("the lease of %q was not extended in time", r.locks.firstToExpire().Key())
	switch {
	case r.maxHoldReached:
		// The guardian's copy of the deadline can be slightly early, hence twice the margin.
		if margin := r.schedule.killAtRemaining; margin > 0 && time.Until(r.locks.until()) <= 2*margin {
			r.abortErr = reason
			r.warnings.warn("%v: killing the command", reason)
		}
	case r.mayOutlastLease():
		r.recordAbort(reason, r.flags.killAfter)
	default:
		r.recordAbort(reason, r.schedule.killGrace())
	}
}

// recordAbort records and prints why the command is being terminated.
func (r *runner) recordAbort(reason error, grace time.Duration) {
	r.abortErr = reason
	if r.flags.onLost == onLostKill {
		r.warnings.warn("%v: killing the command", reason)
	} else {
		r.warnings.warn("%v: %s", reason, describeEnding(grace.Truncate(time.Millisecond).String()))
	}
}

// describeEnding says what the deadline's SIGTERM does on this system.
func describeEnding(grace string) string {
	if !child.HasSignals {
		return "killing the command"
	}
	return "ending the command (SIGTERM, SIGKILL after " + grace + ")"
}

func (r *runner) warnAboutLeftovers(consequence string) {
	pids := r.process.Children()
	if len(pids) == 0 {
		return
	}
	r.warnings.warnAlways("processes that the command left behind still run (pid %s): %s",
		strings.Trim(fmt.Sprint(pids), "[]"), consequence)
}

// finish releases the locks, as the last step of run, and returns the error that carries the exit
// code.
func (r *runner) finish(ctx context.Context, status child.Status) error {
	if r.abortErr != nil {
		r.awaitExtensionOrLoss()
	}
	r.lostErr = cmp.Or(r.lostErr, r.locks.each(func(l runLock) error { return r.release(ctx, l) }))
	if r.lostErr != nil && r.flags.onLost != onLostIgnore {
		return exitWith(exitLost, fmt.Errorf("%w: the command was not protected to its end", r.lostErr))
	}
	if r.abortErr != nil {
		return exitWith(exitLost, fmt.Errorf("%w: the command was ended", r.abortErr))
	}
	switch {
	case r.maxHoldReached:
		return exitWith(exitMaxHold, fmt.Errorf("%q was held for its --max-hold of %s: the command was ended", r.keys[0], shortDuration(r.flags.maxHold)))
	case status.Signal != 0:
		return exitWith(exitSignalBase+int(status.Signal), nil)
	case status.Code != 0:
		return exitWith(status.Code, nil)
	}
	return nil
}

// awaitExtensionOrLoss waits, if a lease has only seconds left, until it is extended or lost.
// Otherwise the release would keep looking for a server after the lease has expired.
func (r *runner) awaitExtensionOrLoss() {
	for held := r.locks.held(); len(held) > 0; held = held.held() {
		first := held.firstToExpire()
		if time.Until(first.Until()) > min(r.schedule.lease/2, reachTimeout) {
			return
		}
		select {
		case <-r.extensionNotices:
		case <-first.Context().Done():
		}
	}
}

// releaseLock releases lock and returns an error if it was no longer held. If no server responds it
// only warns: the lease will expire, and the command has not failed.
func (a *app) releaseLock(ctx context.Context, lock *client.Lock) (notHeld error) {
	err := lock.Release(ctx)
	switch {
	case errors.Is(err, client.ErrNotHeld):
		return err
	case err != nil:
		a.warn("%v: the lock ends with its lease, %v from now", err, max(time.Until(lock.Until()), 0).Round(time.Second))
	}
	return nil
}
