package redisproxy

import (
	"context"
	"errors"
	"time"

	"holdfast/client"
	"holdfast/internal/clientside/shortening"
)

// cluster makes the requests of transactions, with Holdfast's keys.
type cluster struct{ client *client.Client }

// read returns the grant of key. Those of other identities, and those that no proxy can have made,
// are foreign.
func (c cluster) read(ctx context.Context, key string) (grant, error) {
	askedAt := time.Now()
	state, err := c.client.OwnHolders(ctx, key)
	if err != nil || state.Total == 0 {
		return grant{}, err
	}
	if len(state.Holders) != 1 || state.Shared || state.Slots > 1 {
		return foreignGrant, nil
	}
	h := state.Holders[0]
	value, ok := decodeValue(h.Value)
	if !ok || h.Token == 0 || h.Resource != "" {
		return foreignGrant, nil
	}
	// The request's duration is not subtracted from the TTL: a script that adds to it would lose that time.
	now := time.Now()
	return grant{
		held: true, token: h.Token, value: value, ttl: max(h.Lease.Milliseconds(), 1), askedAt: askedAt,
		madeBy: now.Add(-h.Age), hasAge: h.Age > 0, roundTrip: now.Sub(askedAt),
	}, nil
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
	_, err := c.client.Extend(ctx, key, token, lease)
	return err
}

// shorten replaces the lease. inDoubt reports that a copy of the request may still be in flight.
func (c cluster) shorten(ctx context.Context, key string, token uint64, lease time.Duration) (inDoubt bool, err error) {
	retries := c.client.Status().Counters.Retries
	_, err = c.client.Extend(shortening.Allow(ctx), key, token, lease)
	return err != nil || c.client.Status().Counters.Retries != retries, err
}
