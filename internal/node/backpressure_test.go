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

// Extensions wait behind the acquires on their connection, also the first one.
func TestBackpressureLeavesTimeForExtensions(t *testing.T) {
	extend := locks.Command{Op: locks.OpExtend, Key: []byte("k"), Token: 8, Lease: time.Hour}
	for name, tc := range map[string]struct {
		earlier locks.Command
		want    time.Duration
	}{
		"after an extension": {extend, time.Second},
		"a short lease":      {acquireCommand("k", 0, 5*time.Second), time.Second},
		"a longer lease":     {acquireCommand("k", 0, 20*time.Second), 2 * time.Second},
		"the default lease":  {acquireCommand("k", 0, 0), 3 * time.Second},
		"only long leases":   {acquireCommand("k", 0, time.Hour), 20 * 250 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes, links := startPair(t, func(m *replica.Config) {
					m.Ack, m.LogBytes = true, 1<<15
					m.FailureTimeout, m.StartGrace = 10*time.Second, 20*time.Second // the standby stays alive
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
				s.Do([]locks.Command{acquireCommand("first", 0, time.Hour), tc.earlier})
				time.Sleep(time.Second)
				links[0].bulkDelay.Store(int64(6 * time.Second))
				s.Do(acquires("a"))
				began := time.Now()
				s.Do(acquires("b"))
				if got := time.Since(began); got != tc.want {
					t.Errorf("the batch took %v, want %v", got, tc.want)
				}
				links[0].bulkDelay.Store(0)
				time.Sleep(7 * time.Second)
			})
		})
	}
}
