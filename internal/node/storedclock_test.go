package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// leaseAfterReboot returns what is left of the lease of "job" if the downtime cannot be measured.
func leaseAfterReboot(t *testing.T, j *memJournal) time.Duration {
	entries := j.copyEntries()
	next := startNode(t, func(c *node.Config) {
		c.Journal, c.Clock = &memJournal{entries: entries}, node.SystemClock(locks.Time(entries[len(entries)-1].now))
	})
	v, _, _ := next.View([]byte("job"), 1, 1)
	if len(v.Holders) != 1 {
		t.Fatalf("after the reboot the key is %+v", v)
	}
	return v.Holders[0].Lease
}

func TestQuietTimeCountsAgainstALease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal = j })
		time.Sleep(time.Hour)
		n.Open(locks.Origin{}, new(recordingSink)).Do([]locks.Command{acquireCommand("job", 1, 30*time.Second)})
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if left := leaseAfterReboot(t, j); left < 15*time.Second || left > 17*time.Second {
			t.Errorf("after a crash %v are left, want 15 to 17 s", left)
		}
		n.StoreClock()
		if left := leaseAfterReboot(t, j); left != 15*time.Second {
			t.Errorf("after a stop %v are left, want 15 s", left)
		}
	})
}

func TestStandbyStoresItsClock(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var nodes [2]*node.Node
		var links [2]*fakeLink
		var journals [2]memJournal
		for i := range nodes {
			nodes[i], links[i] = startMember(t, replica.Rank(i), nil, func(c *node.Config) { c.Journal = &journals[i] })
		}
		connectPair(t, nodes, links)
		nodes[0].Open(locks.Origin{}, new(recordingSink)).Do([]locks.Command{acquireCommand("job", 1, 30*time.Second)})
		time.Sleep(15 * time.Second)
		synctest.Wait()
		for i := range journals {
			if left := leaseAfterReboot(t, &journals[i]); left < 15*time.Second || left > 17*time.Second {
				t.Errorf("n%d has %v left, want 15 to 17 s", i+1, left)
			}
		}
	})
}

// The clock costs no write without a lease, or beside other writes.
func TestClockIsStoredOnlyWhenNeeded(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal = j })
		s := n.Open(locks.Origin{}, new(recordingSink))
		synctest.Wait()
		before := len(j.copyEntries())
		time.Sleep(time.Hour)
		n.StoreClock()
		time.Sleep(time.Hour)
		for i := range 10 {
			s.Do([]locks.Command{acquireCommand(string(rune('a'+i)), 1, time.Hour)})
			time.Sleep(time.Second)
		}
		if added := len(j.copyEntries()) - before; added != 10 {
			t.Errorf("%d entries for 10 grants", added)
		}
	})
}
