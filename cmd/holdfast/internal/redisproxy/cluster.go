package redisproxy

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"holdfast/client"
)

// cluster makes the requests of transactions, with Holdfast's keys.
//
// A client tracks the lease of each lock that it has acquired, and decides by it what an extension
// does. Other proxies change that lease without its knowledge, so extensions use a second client.
type cluster struct{ acquirer, extender *client.Client }

var errExpiredInFlight = errorReply("ERR the lock expired before the cluster had confirmed it")

// read returns the grant of key. Those of other identities, and those that no proxy can have made,
// are foreign.
func (c cluster) read(ctx context.Context, key string) (grant, error) {
	askedAt := time.Now()
	state, err := c.acquirer.OwnHolders(ctx, key)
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

// acquire takes key if it is free, and returns nil if it is not. A lost response is recovered through
// the ticket. With a ticket of our own, the client's cleanup after an error spares a grant that has
// been extended since, as by a Redis client that tried again and found its value in the key.
func (c cluster) acquire(ctx context.Context, key, stored string, lease time.Duration) (*client.Lock, error) {
	var ticket [16]byte
	rand.Read(ticket[:])
	lock, err := c.acquirer.TryAcquire(ctx, key, client.WithLease(lease), client.WithValue(stored), client.WithTicket(ticket))
	switch {
	case err == nil || ctx.Err() != nil:
		return lock, err
	case errors.Is(err, client.ErrNotHeld):
		return nil, errExpiredInFlight
	case errors.Is(err, client.ErrNotAcquired), errors.Is(err, client.ErrMismatch):
		return nil, nil
	}
	return nil, err
}

// lengthen makes the lease last at least that long. However late a copy of the request arrives, it
// does no harm.
func (c cluster) lengthen(ctx context.Context, key string, token uint64, lease time.Duration) error {
	_, err := c.extender.ExtendAtLeast(ctx, key, token, lease)
	return err
}

// shorten replaces the lease. inDoubt reports that a copy of the request may still be in flight.
func (c cluster) shorten(ctx context.Context, key string, token uint64, lease time.Duration) (inDoubt bool, err error) {
	retries := c.extender.Status().Counters.Retries
	_, err = c.extender.Extend(ctx, key, token, lease)
	return err != nil || c.extender.Status().Counters.Retries != retries, err
}

// release ends a grant. It succeeds if the grant is gone after an unanswered try.
func (c cluster) release(ctx context.Context, key string, token uint64) error {
	err := c.acquirer.Release(ctx, key, token) // which also ends its tracking of the lock
	var lost *client.LostError
	if errors.Is(err, client.ErrReleased) || errors.As(err, &lost) && lost.Reason != client.LostDenied {
		return c.extender.Release(ctx, key, token) // that was the acquirer's belief, not the cluster's response
	}
	return err
}

// toErrorReply converts the error of a transaction. An outage is not reported as CLUSTERDOWN or
// TRYAGAIN: libraries repeat such commands, and a repeated DEL could free the next holder's lock.
func toErrorReply(err error) errorReply {
	if reply, ok := err.(errorReply); ok {
		return reply
	}
	if errors.Is(err, client.ErrUnauthorized) {
		return errorf("NOPERM holdfast: %v", err)
	}
	return errorf("ERR holdfast: %v", err)
}
