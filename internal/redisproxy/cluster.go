package redisproxy

import (
	"context"
	"errors"
	"time"

	"holdfast/client"
)

// cluster makes the requests of transactions, with Holdfast's keys.
type cluster struct{ client *client.Client }

// untilDeadline repeats a call that the client has given up for lack of a response, until ctx ends. If
// every node refuses the client, the error is the same, but comes at once.
func untilDeadline(ctx context.Context, call func() error) (repeated bool, err error) {
	for ; ; repeated = true {
		began := time.Now()
		if err = call(); !errors.Is(err, client.ErrNoActive) || ctx.Err() != nil || time.Since(began) < time.Second {
			return repeated, err
		}
	}
}

// read returns the grant of key. Those of other identities, and those that no proxy can have made,
// are foreign.
func (c cluster) read(ctx context.Context, key string) (grant, error) {
	var askedAt time.Time
	var state client.KeyState
	_, err := untilDeadline(ctx, func() (err error) {
		askedAt = time.Now()
		state, err = c.client.OwnHolders(ctx, key)
		return err
	})
	if err != nil || state.Total == 0 {
		return grant{}, err
	}
	if len(state.Holders) != 1 || state.Shared || state.Slots > 1 {
		return foreignGrant, nil
	}
	h := state.Holders[0]
	value, ok := decodeValue(h.Value)
	if !ok || h.Token == 0 {
		return foreignGrant, nil
	}
	// The request's duration is not subtracted: a script that adds to the TTL would lose that time.
	return grant{held: true, token: h.Token, value: value, ttl: max(h.Lease.Milliseconds(), 1), askedAt: askedAt}, nil
}

// acquire takes key if it is free, and returns the token, or 0 if it is not. A lost response is
// recovered through the ticket. The client's cleanup after an error is conditional, like that in
// Proxy.decline.
func (c cluster) acquire(ctx context.Context, key, stored string, lease time.Duration) (uint64, error) {
	token, err := c.client.TryAcquireToken(ctx, key, client.WithLease(lease), client.WithValue(stored), client.DeclineOnly())
	switch {
	case ctx.Err() != nil, errors.Is(err, client.ErrNotHeld): // the error may match ErrNotAcquired, although the key can be free
	case errors.Is(err, client.ErrNotAcquired), errors.Is(err, client.ErrMismatch):
		err = nil
	}
	return token, err
}

// lengthen makes the lease last at least that long. However late a copy of the request arrives, it
// does no harm.
func (c cluster) lengthen(ctx context.Context, key string, token uint64, lease time.Duration) error {
	_, err := untilDeadline(ctx, func() error {
		_, err := c.client.ExtendAtLeast(ctx, key, token, lease)
		return err
	})
	return err
}

// shorten replaces the lease. inDoubt reports that a copy of the request may still be in flight.
func (c cluster) shorten(ctx context.Context, key string, token uint64, lease time.Duration) (inDoubt bool, err error) {
	retries := c.client.Status().Counters.Retries
	_, err = untilDeadline(ctx, func() error {
		_, err := c.client.Extend(ctx, key, token, lease)
		return err
	})
	return err != nil || c.client.Status().Counters.Retries != retries, err
}

// release ends a grant. A try that has begun may continue for 5 s after the end of ctx.
func (c cluster) release(ctx context.Context, key string, token uint64) error {
	repeated, err := untilDeadline(ctx, func() error { return c.client.Release(ctx, key, token) })
	if repeated && errors.Is(err, client.ErrNotHeld) { // an earlier try may have succeeded
		return nil
	}
	return err
}
