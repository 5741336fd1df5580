package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/client"
	"holdfast/internal/explain"
	"holdfast/wire"
)

// lockFlags are the flags that acquire and run share.
type lockFlags struct {
	lease  time.Duration
	wait   time.Duration // -1 = unlimited, 0 = do not wait
	try    bool
	slots  int
	weight int
	resize bool
	shared bool
	value  string
	owner  string
	ticket *wire.Ticket // nil = the client generates one

	waitStarted  bool      // acquire has been called and has reached a node
	waitDeadline time.Time // end of a limited wait; set when the wait starts
}

func (f *lockFlags) register(cmd *cobra.Command, leaseUsage string) {
	flags := cmd.Flags()
	flags.DurationVar(&f.lease, "lease", 0, leaseUsage)
	flags.DurationVar(&f.wait, "wait", -1, "longest wait in the queue; 0 = do not wait (default unlimited)")
	flags.BoolVar(&f.try, "try", false, "do not wait: the same as --wait 0")
	flags.IntVar(&f.slots, "slots", 0, "semaphore size; all users of the key must give the same number, unless\nthey give --resize (default 1)")
	flags.IntVar(&f.weight, "weight", 1, "number of slots to take at once; at most --slots and 256")
	flags.BoolVar(&f.resize, "resize", false, "let --slots differ from the other users'; no holder's limit is exceeded")
	flags.StringVar(&f.value, "value", "", "`text` that others can read with the lock, such as an address; at most 256 bytes")
	flags.BoolVar(&f.shared, "shared", false, "take a shared (read) lock")
	flags.StringVar(&f.owner, "owner", "", "label shown with the lock (default that of an enclosing run, or\nhost/process:pid)")
	flags.Lookup("wait").DefValue = "0s" // keeps pflag from printing -1ns as the default
}

// validate validates the flags and the keys.
func (f *lockFlags) validate(cmd *cobra.Command, keys ...string) error {
	given := cmd.Flags().Changed
	switch {
	case f.try && given("wait"):
		return usageError(cmd, errors.New("--try and --wait: give one of them"))
	case f.shared && given("slots"):
		return usageError(cmd, errors.New("--shared and --slots: give one of them; a semaphore has no shared mode"))
	case f.resize && !given("slots"):
		return usageError(cmd, errors.New("--resize needs --slots"))
	case f.try:
		f.wait = 0
	}
	for _, key := range keys {
		if err := wire.CheckKey([]byte(key)); err != nil {
			return usageError(cmd, err)
		}
	}
	isValidWait := f.wait == 0 || (f.wait >= time.Millisecond && f.wait <= maxDuration)
	if given("wait") && !isValidWait {
		return usageError(cmd, fmt.Errorf("--wait: %s; must be 0, or 1ms to %s", explain.ShortDuration(f.wait), explain.ShortDuration(maxDuration)))
	}
	if err := checkLease(cmd, f.lease); err != nil {
		return err
	}
	if err := checkOwner(f.owner); err != nil {
		return usageError(cmd, fmt.Errorf("--%w", err))
	}
	if err := wire.CheckValue([]byte(f.value)); err != nil {
		return usageError(cmd, fmt.Errorf("--%w", err))
	}
	if given("slots") && (f.slots < 1 || f.slots > math.MaxUint16) {
		return usageError(cmd, fmt.Errorf("--slots: %d; must be 1 to %d", f.slots, math.MaxUint16))
	}
	if err := wire.CheckWeight(f.weight, f.slots, f.shared); err != nil {
		return usageError(cmd, fmt.Errorf("--%w", err))
	}
	return nil
}

// checkOwner validates an owner label. The error starts with "owner: ".
func checkOwner(owner string) error {
	hello := wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(owner)}
	return hello.Check()
}

// resolveOwner sets the owner label unless --owner gave one. It prefers that of an enclosing run,
// because the deadlock search can connect a job's holds and waits only by their label.
func (f *lockFlags) resolveOwner(a *app) error {
	f.owner = cmp.Or(f.owner, a.getenv(envRunOwner), defaultOwner())
	if err := checkOwner(f.owner); err != nil { // the other two sources are valid
		return fmt.Errorf("%s: %w", envRunOwner, err)
	}
	return nil
}

// options returns the client's acquire options for all flags except --wait.
func (f *lockFlags) options() []client.AcquireOption {
	options := []client.AcquireOption{client.WithLease(f.lease), client.WithValue(f.value)}
	if f.slots > 0 {
		options = append(options, client.WithSlots(f.slots), client.WithWeight(f.weight))
	}
	if f.resize {
		options = append(options, client.WithResize())
	}
	if f.shared {
		options = append(options, client.Shared())
	}
	if f.ticket != nil {
		options = append(options, client.WithTicket(*f.ticket))
	}
	return options
}

// slotsOf returns the slot numbers of a lock that was acquired with these flags. To the server,
// --slots 1 is an exclusive lock without a number; but a script must work with any size.
func (f *lockFlags) slotsOf(lock *client.Lock) []int {
	if f.slots == 1 {
		return []int{0}
	}
	return lock.SlotNumbers()
}

// joinSlots lists slot numbers with commas, as CUDA_VISIBLE_DEVICES and taskset take them.
func joinSlots(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}

// acquire waits for the lock as the flags specify; several calls share one --wait. Its error
// carries an exit code.
func (f *lockFlags) acquire(ctx context.Context, a *app, c *client.Client, key string, extra ...client.AcquireOption) (*client.Lock, error) {
	if !f.waitStarted {
		// A wait shorter than reachTimeout would have expired by the time awaitReachable gives up,
		// so it needs an active node.
		if err := a.awaitReachable(ctx, c, f.wait < 0 || f.wait > reachTimeout); err != nil {
			return nil, f.explainError(ctx, key, err)
		}
		f.waitStarted, f.waitDeadline = true, time.Now().Add(f.wait)
	}
	acquire := c.Acquire
	options := append(f.options(), extra...)
	// Rounding up keeps the wait from ending before waitDeadline.
	switch left := (time.Until(f.waitDeadline) + time.Millisecond - 1).Truncate(time.Millisecond); {
	case f.wait < 0:
	case left <= 0:
		acquire = c.TryAcquire
	default:
		options = append(options, client.WithWait(left), client.WaitThroughOutages())
	}
	lock, err := acquire(ctx, key, options...)
	if err != nil {
		return nil, f.explainError(ctx, key, err)
	}
	return lock, nil
}

// explainError adds an exit code or advice to an error from package client.
func (f *lockFlags) explainError(ctx context.Context, key string, err error) error {
	var sigErr *signalError
	var refused *client.ServerError
	var lost *client.LostError
	if errors.As(err, &refused) {
		if lease := leaseFlagError(refused.Message, f.lease); lease != nil {
			return lease
		}
	}
	switch {
	case errors.As(context.Cause(ctx), &sigErr):
		return exitWith(exitSignalBase+int(sigErr.signal), fmt.Errorf("%w while waiting for %q", sigErr, key))
	case errors.Is(err, client.ErrNotAcquired) && errors.As(err, &lost): // the grant arrived after its lease had expired
		return exitWith(exitNotAcquired, err)
	case errors.Is(err, client.ErrNotAcquired) && errors.Is(err, client.ErrNoActive):
		return exitWith(exitNotAcquired, adviseOnClientError(err))
	case refused != nil && refused.Code == wire.CodeUnavailable && f.wait > 0: // retried until the wait ended
		return exitWith(exitNotAcquired, fmt.Errorf("%q was not granted within %v: %s", key, f.wait, refused.Message))
	case errors.Is(err, client.ErrNotAcquired) && f.wait == 0:
		return exitTaken(fmt.Errorf("%q is taken", key))
	case errors.Is(err, client.ErrNotAcquired) && f.wait > 0 && time.Until(f.waitDeadline) <= 0: // if the wait ended early, err has the reason
		return exitTaken(fmt.Errorf("%q was not granted within %v", key, f.wait))
	case errors.Is(err, client.ErrNotAcquired):
		return exitWith(exitNotAcquired, err)
	}
	return adviseOnClientError(err)
}

// adviseOnClientError adds advice to an error from package client.
func adviseOnClientError(err error) error {
	var refused *client.ServerError
	switch {
	case errors.As(err, &refused) && refused.Code == wire.CodeNotAllowed:
		return adviseOnDenial(err)
	case errors.Is(err, client.ErrUnauthorized):
		return needsTokenError{err}
	case errors.Is(err, client.ErrMismatch):
		return fmt.Errorf("%w\n%s", err, adviceMismatch)
	}
	return err
}
