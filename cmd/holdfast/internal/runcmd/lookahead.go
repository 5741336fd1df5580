package runcmd

import (
	"cmp"
	"context"
	"slices"

	"holdfast/client"
)

// maxAhead is how many keys are tried together.
const maxAhead = 256

// lookahead saves round trips: after each wait, run tries the following keys together.
type lookahead struct {
	locks client.Locks // on the next keys; they are not extended yet
	due   bool         // the last lock came from a wait
	size  int          // of the next batch; 0 = maxAhead
}

// tryAhead keeps the locks on keys up to the first that it does not get. It releases the others, because
// run must hold only earlier keys while it waits for that one.
func (r *runner) tryAhead(ctx context.Context, c *client.Client, keys []string, options []client.AcquireOption) error {
	keys = keys[:min(len(keys), cmp.Or(r.ahead.size, maxAhead))]
	locks, err := r.flags.lock.TryEach(ctx, c, keys, options...)
	kept := slices.Index(locks, nil)
	if kept < 0 {
		kept = len(locks)
	}
	r.releaseUnused(ctx, locks[kept:])
	r.ahead = lookahead{locks: locks[:kept], size: min(2*kept+2, maxAhead)} // under contention, most of a large batch is released again
	return err
}

func (r *runner) releaseUnused(ctx context.Context, locks client.Locks) {
	if err := locks.Release(ctx); err != nil {
		r.warnings.warn("%v", err)
	}
}
