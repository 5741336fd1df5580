//go:build linux

package cluster

import (
	"context"
	"errors"
	"time"
)

// loadClient is a client of any kind that discovers the active node and retries through failovers.
type loadClient interface {
	// acquire waits for the key. It returns a record of the grant and a handle to the lock.
	acquire(ctx context.Context, key string, lease time.Duration) (*grantRecord, heldLock, error)
	close()
}

// heldLock is a handle to a granted lock. retried reports that an earlier attempt of the same
// request may have taken effect.
type heldLock interface {
	release(ctx context.Context) (holds, retried bool, err error)
	extend(ctx context.Context, lease time.Duration) (holds, retried bool, err error)
}

// errGaveUp is returned when no node has served a request within harness.Timeout, which no fault
// excuses.
var errGaveUp = errors.New("no node has served for too long")

// sleepCtx sleeps for d, or until ctx is cancelled.
func sleepCtx(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

const (
	redialDelay = 5 * time.Millisecond
	dialTimeout = 300 * time.Millisecond
)
