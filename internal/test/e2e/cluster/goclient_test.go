//go:build linux

package cluster

import (
	"context"
	"errors"
	"time"

	"holdfast/client"
)

// goClient is a loadClient that uses the Go client library and its failover handling.
type goClient struct {
	history *history
	name    string
	client  *client.Client
}

func newGoClient(h *history, s *testCluster, name string) (*goClient, error) {
	c, err := client.New(s.nativeAddrs(), client.WithOwner(name), client.WithDialer(s.dial))
	return &goClient{h, name, c}, err
}

func (p *goClient) close() { p.client.Close() }

func (p *goClient) acquire(ctx context.Context, key string, lease time.Duration) (*grantRecord, heldLock, error) {
	a := &grantRecord{client: p.name, key: key, lease: lease, hasTicket: true, sentAt: p.history.now()}
	l, err := p.client.Acquire(ctx, key, client.WithLease(lease))
	if err != nil {
		return nil, nil, err
	}
	a.grantedAt, a.token = p.history.now(), l.Token()
	return a, goHold{l}, nil
}

type goHold struct{ lock *client.Lock }

func (l goHold) release(ctx context.Context) (holds, retried bool, err error) {
	err = l.lock.Release(ctx)
	switch {
	case err == nil:
		return true, false, nil
	case errors.Is(err, client.ErrNotHeld):
		return false, false, nil
	}
	return false, false, err
}

func (l goHold) extend(ctx context.Context, lease time.Duration) (holds, retried bool, err error) {
	err = l.lock.Extend(ctx, lease)
	switch {
	case err == nil:
		return true, false, nil
	case errors.Is(err, client.ErrNotHeld):
		return false, false, nil
	}
	return false, false, err
}
