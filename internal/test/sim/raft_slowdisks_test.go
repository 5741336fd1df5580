package sim

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/locks"
)

var slowFsyncs = []time.Duration{1200 * time.Millisecond, 3 * time.Second, 15 * time.Second}

// slowDownDisks gives each disk the fsync time at its rank.
func (c *raftCluster) slowDownDisks(fsyncs ...time.Duration) {
	for rank, fsync := range fsyncs {
		c.disks[rank].minSyncLatency = fsync
	}
}

// expectSlowGrant expects a free key to be granted within that time.
func (c *raftCluster) expectSlowGrant(leader *process, limit time.Duration) {
	sink := new(replySink)
	leader.submitBatch(sink, acquireCommand(fmt.Sprint("free", c.now), time.Hour, 0))
	c.waitFor(limit, "a grant", func() bool { return sink.last.Code == locks.Granted })
}

// forSlowFsyncs runs a scenario for each of slowFsyncs, on a healthy cluster whose disks are still fast.
func forSlowFsyncs(t *testing.T, scenario func(c *raftCluster, leader *process, fsync time.Duration)) {
	for _, fsync := range slowFsyncs {
		t.Run(fsync.String(), func(t *testing.T) {
			forRaftSeeds(t, 4, func(c *raftCluster) {
				c.setLatencies(time.Millisecond, time.Millisecond)
				scenario(c, c.awaitHealthy(), fsync)
			})
		})
	}
}

func TestRaftServesWhileAMajorityNeedsASlowDisk(t *testing.T) {
	forSlowFsyncs(t, func(c *raftCluster, leader *process, fsync time.Duration) {
		term := leader.node.Status().Quorum.Term
		c.slowDownDisks(fsync, fsync, fsync)
		for range 4 {
			c.expectSlowGrant(leader, 2*fsync+time.Second)
			c.run(c.randomDuration(2 * fsync))
		}
		c.nodes[2].crash()
		c.slowDownDisks(pickRandom(c.rand, []time.Duration{fsync, 0}, []time.Duration{0, fsync})...)
		for range 2 {
			c.expectSlowGrant(leader, 2*fsync+time.Second)
		}
		c.expect(c.leader() == leader && leader.node.Status().Quorum.Term == term, "the leader or the term changed")
	})
}

func TestRaftChangesItsLeaderWhileAllDisksAreSlow(t *testing.T) {
	for name, change := range map[string]func(c *raftCluster, leader *process){
		"crash": func(_ *raftCluster, leader *process) { leader.crash() },
		"switchover under load": func(c *raftCluster, leader *process) {
			leader.submitBatch(new(replySink), acquireCommand("in flight", time.Hour, 0))
			leader.runRequest(func() { leader.node.Switchover("") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			forSlowFsyncs(t, func(c *raftCluster, leader *process, fsync time.Duration) {
				term := leader.node.Status().Quorum.Term
				c.slowDownDisks(fsync, fsync, fsync)
				c.expectSlowGrant(leader, 2*fsync)
				c.run(2*fsync + c.randomDuration(2*fsync))
				change(c, leader)
				next := c.awaitNewLeader(leader, 8*fsync)
				c.expect(next.node.Status().Quorum.Term == term+1, "it took %d elections, want 1", next.node.Status().Quorum.Term-term)
				c.expect(next.node.Active().FailbackSuspended == leader.up, "only a switchover must suspend failback")
				c.expectSlowGrant(next, 3*fsync)
			})
		})
	}
}

func TestRaftRestartsWhileAllDisksAreSlow(t *testing.T) {
	forSlowFsyncs(t, func(c *raftCluster, _ *process, fsync time.Duration) {
		c.run(time.Second)
		c.slowDownDisks(fsync, fsync, fsync)
		for _, p := range c.listedNodes() {
			p.crash()
		}
		c.startAll()
		c.expectSlowGrant(c.awaitNewLeader(nil, 5*fsync+2*time.Second), 3*fsync)
	})
}

func TestRaftLeavesAHungDiskForSlowOnes(t *testing.T) {
	const ms = time.Millisecond
	for others, limit := range map[time.Duration]time.Duration{0: 1050 * ms, 400 * ms: 1050 * ms, 2000 * ms: 10_050 * ms} {
		forRaftSeeds(t, 4, func(c *raftCluster) {
			c.setLatencies(ms, ms)
			leader := c.awaitHealthy()
			c.slowDownDisks(others, others, others)
			c.disks[leader.rank].stalledUntil = c.now + time.Hour
			leader.submitBatch(new(replySink), acquireCommand("k", time.Hour, 0))
			c.waitFor(limit, "the leader to step down", func() bool { return c.leader() != leader })
			c.expectSlowGrant(c.awaitNewLeader(leader, time.Second+6*others), time.Second+3*others)
		})
	}
}
