package node_test

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// While the link to the only standby is congested, acquires are delayed, and extensions are not.
func TestBackpressureDelaysOnlyAcquires(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, func(m *replica.Config) { m.Ack, m.LogBytes = true, 1<<15 })
		var x recordingSink
		s := nodes[0].Open(locks.Origin{}, &x)
		defer s.Close()
		keys := 0
		acquires := func(n int) (batch []locks.Command) {
			for range n {
				keys++
				batch = append(batch, acquireCommand(fmt.Sprintf("%0100d", keys), uint64(keys), time.Hour))
			}
			return batch
		}
		expectDelay := func(batch []locks.Command, want time.Duration) {
			t.Helper()
			began := time.Now()
			s.Do(batch)
			if got := time.Since(began); got != want {
				t.Errorf("a batch of %d took %v, want %v", len(batch), got, want)
			}
		}
		links[0].bulkDelay.Store(int64(600 * time.Millisecond))
		expectDelay(acquires(20), 0)
		expectDelay([]locks.Command{{Op: locks.OpExtend, Key: []byte("k"), Token: 8}, {Op: locks.OpRelease, Key: []byte("k"), Token: 8}}, 0)
		expectDelay(acquires(1), 250*time.Millisecond)
		expectDelay(acquires(20), 350*time.Millisecond) // until the link has taken the backlog
		links[0].bulkDelay.Store(0)
		time.Sleep(time.Second)
	})
}

// Extensions wait behind the acquires on their connection, so a session that extends is held up only briefly.
func TestBackpressureSparesASessionThatExtends(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, func(m *replica.Config) {
			m.Ack, m.LogBytes = true, 1<<15
			m.FailureTimeout, m.StartGrace = 5*time.Second, 10*time.Second // the standby stays alive
		})
		var x recordingSink
		s := nodes[0].Open(locks.Origin{}, &x)
		defer s.Close()
		acquires := func(prefix string) (batch []locks.Command) {
			for i := range 20 {
				batch = append(batch, acquireCommand(fmt.Sprintf("%s%0100d", prefix, i), 0, time.Hour))
			}
			return batch
		}
		s.Do([]locks.Command{{Op: locks.OpExtend, Key: []byte("k"), Token: 8}})
		links[0].bulkDelay.Store(int64(3 * time.Second))
		s.Do(acquires("a"))
		began := time.Now()
		s.Do(acquires("b"))
		if got := time.Since(began); got != time.Second {
			t.Errorf("the batch took %v, want 1s", got)
		}
		links[0].bulkDelay.Store(0)
		time.Sleep(4 * time.Second)
	})
}
