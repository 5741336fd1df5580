package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
)

// acquire waits for the lock and checks that enough of the lease is left to start the command. A
// signal cancels the wait. After an error the lock is not held.
func (r *runner) acquire(ctx context.Context, c *client.Client, key string) (err error) {
	waitCtx, done := cancelOnSignal(ctx, r.signals)
	defer done()
	var options []client.AcquireOption
	if r.flags.onContended != "" {
		options = append(options, client.WithContended(func(*client.Lock, int) {
			select {
			case r.contentionNotices <- struct{}{}:
			default:
			}
		}))
	}
	explainCtx, stopExplaining := context.WithCancel(waitCtx)
	r.warnings.explainWait(explainCtx, c, key)
	r.lock, err = r.flags.lock.acquire(waitCtx, r.app, c, key, options...)
	stopExplaining()
	if err != nil {
		return err
	}
	r.grantedAt = time.Now()
	err = r.prepareLease(waitCtx, c)
	done()
	if err == nil && !endedBySignal(waitCtx) {
		return nil
	}
	r.app.releaseLock(ctx, r.lock)
	return r.flags.lock.explainError(waitCtx, key, err)
}

// prepareLease computes the lease schedule, and extends the lease if an extension is already due.
func (r *runner) prepareLease(ctx context.Context, c *client.Client) error {
	defaultLease, maxLease, err := leaseLimits(ctx, c, r.lock)
	if err != nil {
		return err
	}
	f := r.flags
	if f.holdAtLeast > maxLease {
		return fmt.Errorf("--hold-at-least: %s; at most %s, the server's maximum (HOLDFAST_MAX_LEASE)", shortDuration(f.holdAtLeast), shortDuration(maxLease))
	}
	r.schedule = newLeaseSchedule(cmp.Or(f.lock.lease, defaultLease), f.onLost, f.killAfter)
	return extendBeforeStart(ctx, r.lock, r.schedule)
}

// start starts the command with a deadline derived from the lease.
func (r *runner) start(path string, argv []string) (err error) {
	f := r.flags
	if r.mayOutlastLease() {
		r.warnings.warn("--kill-after %s does not fit into a lease of %s, so the command can outlast its lock: give at most %s, or a longer --lease",
			shortDuration(f.killAfter), shortDuration(r.schedule.lease), shortDuration(r.schedule.killGrace().Truncate(time.Millisecond)))
	}
	r.process, err = child.Start(&child.Command{
		Path: path, Args: argv, Env: commandEnv(r.app.environ, f.lock.owner, r.lock),
		KillAfter: f.killAfter, FullKillAfter: r.mayOutlastLease(), DeathSignal: f.onLost.deathSignal(),
	}, r.schedule.deadline(r.lock.Until()))
	return err
}

// mayOutlastLease reports whether an explicit --kill-after is longer than the lease allows.
func (r *runner) mayOutlastLease() bool {
	return r.flags.onLost == onLostTerm && r.flags.killAfterGiven && r.flags.killAfter > r.schedule.killGrace()
}

// deathSignal returns the signal that the command gets if holdfast dies and so stops extending the
// lock.
func (p lostPolicy) deathSignal() syscall.Signal {
	switch p {
	case onLostTerm:
		return syscall.SIGTERM
	case onLostKill:
		return syscall.SIGKILL
	}
	return 0
}

func startExitError(err error) error {
	switch {
	case errors.Is(err, child.ErrOverdue):
		return exitWith(exitNotAcquired, errors.New("the lock was granted, but too little of its lease was left to start the command"))
	case errors.Is(err, child.ErrNotFound):
		return exitWith(exitNotFound, err)
	case errors.Is(err, child.ErrNotExecutable):
		return exitWith(exitNotExecutable, err)
	}
	return err
}

// envRunOwner passes the owner label to nested commands. It is not HOLDFAST_OWNER, because holdfastd
// takes that for a misspelled setting and would refuse to start under run.
const envRunOwner = "HOLDFAST_RUN_OWNER"

// secretEnvVars are removed from the command's environment, so that it does not inherit the
// credentials of the CLI or the server.
var secretEnvVars = []string{
	envAuthToken, envAuthTokenFile, "HOLDFAST_TOKENS_FILE", "HOLDFAST_CLUSTER_SECRET", "HOLDFAST_CLUSTER_SECRET_FILE",
}

// commandEnv returns environ without the secrets and with the owner label, key and fencing token,
// which replace those of an enclosing run.
func commandEnv(environ []string, owner string, lock *client.Lock) []string {
	env := slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == envRunOwner || name == envKey || name == envFencingToken || slices.Contains(secretEnvVars, name)
	})
	return append(env, envRunOwner+"="+owner, envKey+"="+lock.Key(), fmt.Sprintf("%s=%d", envFencingToken, lock.Token()))
}
