//go:build linux

package compat

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// contendedKey checks that one worker at a time holds a key, with rising tokens.
type contendedKey struct {
	name      string
	holders   atomic.Int32
	lastToken atomic.Uint64
}

func (k *contendedKey) lockOnce(c *client.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	lock, err := c.Acquire(ctx, k.name, client.WithLease(time.Minute))
	if err != nil {
		return err
	}
	token := uint64(lock.Token())
	if holders, last := k.holders.Add(1), k.lastToken.Swap(token); holders != 1 || token <= last {
		return fmt.Errorf("%d holders with fencing token %d after %d; want one holder and a higher token", holders, token, last)
	}
	time.Sleep(10 * time.Millisecond)
	k.holders.Add(-1)
	return lock.Release(ctx)
}

// startLoad has three workers contend for each of four keys until stop. No request may fail.
func startLoad(t *testing.T, nodes []*node) (stop func()) {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.nativeAddr)
	}
	c, err := client.New(addrs, client.WithAuthToken(nodes[0].authToken))
	if err != nil {
		t.Fatal(err)
	}
	var workers sync.WaitGroup
	var stopping atomic.Bool
	var locks atomic.Int64
	for i := range 4 {
		key := &contendedKey{name: fmt.Sprint("load/", i)}
		for range 3 {
			workers.Go(func() {
				for ; !stopping.Load(); locks.Add(1) {
					if err := key.lockOnce(c); err != nil {
						t.Errorf("%s: %v", key.name, err)
						return
					}
				}
			})
		}
	}
	stop = sync.OnceFunc(func() {
		stopping.Store(true)
		workers.Wait()
		c.Close()
		if t.Logf("%d locks under load", locks.Load()); locks.Load() == 0 {
			t.Error("no lock was granted under load")
		}
	})
	t.Cleanup(stop) // a worker must not report an error after a failed test has ended
	return stop
}
