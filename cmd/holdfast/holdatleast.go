package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"holdfast/client"
)

// checkHold finds out, before the command starts, whether the server allows a
// lease as long as --hold-at-least.
func (f *runFlags) checkHold(ctx context.Context, lock *client.Lock) error {
	if f.holdAtLeast <= time.Until(lock.Until()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachPatience)
	defer cancel()
	err := lock.Extend(ctx, f.holdAtLeast)
	if refused, ok := errors.AsType[*client.ServerError](err); ok {
		return fmt.Errorf("--hold-at-least: %s; %s", brief(f.holdAtLeast), strings.TrimPrefix(refused.Message, "lease: "))
	}
	if err != nil {
		return err
	}
	return lock.Extend(ctx, f.lock.lease)
}

// shortestHold is the shortest remainder that is left to a lease. The client counts
// a lease that ends before the response arrives as a lost lock.
const shortestHold = time.Second

// leave releases the lock, or lets it expire at the end of --hold-at-least. It
// returns an error if the lock was no longer held.
func (r *runner) leave(ctx context.Context) (notHeld error) {
	rest := time.Until(r.holdUntil)
	if rest < shortestHold {
		time.Sleep(rest)
		return r.app.release(ctx, r.lock)
	}
	ctx, cancel := context.WithTimeout(ctx, reachPatience)
	defer cancel()
	err := r.lock.Extend(ctx, rest)
	if errors.Is(err, client.ErrNotHeld) {
		return err
	}
	if err != nil {
		r.notes.warn("%v: the key may become free before --hold-at-least has passed", err)
	}
	r.app.level.Set(math.MaxInt) // closing the client would log the lock as lost
	return nil
}
