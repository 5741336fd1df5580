//go:build linux

package cluster

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// With async replication a contended key keeps moving after a crash, also for
// clients that do not clean up after a failover.
func TestContendedKeyAfterAKill(t *testing.T) {
	t.Parallel()
	stalls := 0
	for range *measureRounds {
		t.Run("", func(t *testing.T) {
			if stallsAfterAKill(t) {
				stalls++
			}
		})
	}
	t.Logf("the key stalled in %d of %d rounds", stalls, *measureRounds)
	if 2*stalls > *measureRounds || *strictTiming && 20*stalls > *measureRounds {
		t.Error("want at most 1 round in 20")
	}
}

// stallsAfterAKill reports whether a key that four clients compete for stays blocked, by the grace
// period or a lease, after the active node is killed.
func stallsAfterAKill(t *testing.T) bool {
	s := startCluster(t, 3, asyncReplication)
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	grants := make(chan struct{}, 1)
	for id := range byte(4) {
		c := contender{s.nodes[0].mustDial(), s.nodes[1].mustDial()}
		clients.Go(func() { c.run(ctx, id, grants) })
	}
	moves := func(limit time.Duration) bool {
		for range 200 {
			select {
			case <-grants:
			case <-time.After(limit):
				return false
			}
		}
		return true
	}
	if !moves(harness.Timeout) {
		t.Fatal("no grants before the kill")
	}
	s.nodes[0].kill()
	s.nodes[1].awaitRole("active")
	return !moves(3 * time.Second)
}

// contender is a minimal client: after a failover it repeats only its unanswered request.
type contender struct{ current, next *harness.Pipeline }

func (c *contender) run(ctx context.Context, id byte, grants chan<- struct{}) {
	for round := uint64(1); ctx.Err() == nil; round++ {
		r := harness.Acquire("contended", time.Minute)
		r.Ticket[0] = id
		binary.BigEndian.PutUint64(r.Ticket[8:], round)
		token := c.sendWithRetry(ctx, r).Token
		select {
		case grants <- struct{}{}:
		default:
		}
		c.sendWithRetry(ctx, harness.Release("contended", token))
	}
}

func (c *contender) sendWithRetry(ctx context.Context, r wire.Request) wire.Reply {
	for ctx.Err() == nil {
		if got, err := c.current.RoundTrip(ctx, r); err == nil && got.Status != wire.StatusMoved {
			return got
		}
		c.current = c.next
		time.Sleep(time.Millisecond)
	}
	return wire.Reply{}
}
