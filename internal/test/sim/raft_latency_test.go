package sim

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
)

func init() { maps.Copy(raftScenarios, raftLatencyScenarios) }

// setLatencies gives all links and disks the same speed, and the engine its default limits.
func (c *raftCluster) setLatencies(roundTrip, fsync time.Duration) {
	c.latency = func() time.Duration { return roundTrip / 2 }
	c.raftConfig = quorum.Config{}
	for _, d := range c.disks {
		d.maxSyncLatency = fsync
	}
}

// loopSink calls next after every reply.
type loopSink struct{ next func() }

func (x *loopSink) Push(r *locks.Reply) {
	if r.Op != 0 {
		x.next()
	}
}

// expectLatency runs 20 clients for d, each with one request in flight, and checks their mean latency.
func (c *raftCluster) expectLatency(leader *process, d, limit time.Duration) {
	const clients = 20
	requests, end := 0, c.now+d
	for range clients {
		sink := new(loopSink)
		session := leader.node.Open(locks.Origin{}, sink)
		send := func() {
			if c.now < end {
				requests++
				cmd := acquireCommand(fmt.Sprint(end, requests), 50*time.Millisecond, 0)
				leader.runRequest(func() { session.Submit([]locks.Command{cmd}, func() {}) })
			}
		}
		sink.next = func() { c.after(c.randomDuration(100*time.Microsecond), send) }
		c.after(c.randomDuration(limit), send)
	}
	c.run(d)
	mean := d * clients / time.Duration(max(requests, 1))
	c.expect(mean <= limit && c.leader() == leader, "mean latency %v, want at most %v from the same leader", mean, limit)
}

// awaitFollowerFirst makes n0 a follower that is in sync, and returns the leader.
func (c *raftCluster) awaitFollowerFirst() *process {
	first := c.awaitHealthy()
	first.crash()
	c.awaitNewLeader(first, 2*time.Second)
	return c.awaitHealthy()
}

var raftLatencyScenarios = map[string]func(*raftCluster){
	"a request over long links takes little more than one round trip": func(c *raftCluster) {
		c.setLatencies(20*time.Millisecond, 400*time.Microsecond)
		c.expectLatency(c.awaitHealthy(), time.Second, 25*time.Millisecond)
	},
	"a follower that holds up the commits is not in sync": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		c.sites[1], c.siteBandwidth, c.queueDelay = time.Millisecond, 2000, 100*time.Millisecond
		c.nodes[2].crash()
		for range 40 {
			c.submitBacklog(leader, 1, time.Minute)
			c.run(5 * time.Millisecond)
		}
		c.run(1500 * time.Millisecond)
		c.expect(!leader.node.Members()[1].Synced, "n1 counts as in sync with a lag of %v", leader.node.Members()[1].Lag)
		c.waitFor(10*time.Second, "n1 to be in sync", func() bool { return leader.node.Members()[1].Synced })
	},
	"a checkpoint leaves a distant follower the entries that are on their way": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, 400*time.Microsecond)
		c.raftConfig.CheckpointBytes, c.chunkSize, c.checker.verbose = 256<<10, 1000, false
		c.sites[2] = maxRoundTrip / 2
		leader := c.awaitHealthy()
		c.run(2 * time.Second)
		replays, base := c.nodes[2].node.Status().Quorum.Replays, c.disks[0].stored.Snapshot.GetIndex()
		for range 1000 {
			c.submitBacklog(leader, 1, time.Millisecond)
			c.run(2 * time.Millisecond)
		}
		c.run(time.Second)
		c.expect(c.disks[0].stored.Snapshot.GetIndex() > base, "no checkpoint completed")
		c.expect(c.nodes[2].node.Status().Quorum.Replays == replays, "n2 had to rebuild its table")
	},
	"a fast network has one entry in flight, until the near follower dies or its disk is slow": func(c *raftCluster) {
		c.setLatencies(100*time.Microsecond, 200*time.Microsecond)
		c.extraLatency[[2]int{0, 2}] = 20 * time.Millisecond
		c.startAll()
		c.run(3 * time.Second)
		c.messages.maxInFlight = 0
		c.expectLatency(c.nodes[0], 20*time.Millisecond, 2*time.Millisecond)
		c.expect(c.messages.maxInFlight == 1, "%d entries were in flight, want 1", c.messages.maxInFlight)
		pickRandom(c.rand, c.nodes[1].crash, func() { c.disks[1].minSyncLatency = 300 * time.Millisecond })()
		c.expectLatency(c.nodes[0], time.Second, 50*time.Millisecond)
		c.expectLatency(c.nodes[0], time.Second, 26*time.Millisecond)
	},
	"one slow disk delays no response, whether or not its node leads": func(c *raftCluster) {
		c.setLatencies(4*time.Millisecond, 400*time.Microsecond)
		leader := c.awaitHealthy()
		slow := pickRandom(c.rand, leader, leader, c.nodes[1])
		c.disks[slow.rank].maxSyncLatency = 600 * time.Millisecond
		c.expectLatency(leader, time.Second, 6*time.Millisecond)
	},
	"a checkpoint delays no response at a leader with a slow disk": func(c *raftCluster) {
		c.setLatencies(2*time.Millisecond, 400*time.Microsecond)
		c.raftConfig = quorum.Config{BatchBytes: 16 << 10, CheckpointBytes: 256 << 10}
		c.chunkSize, c.checker.verbose = 4, false
		leader := c.awaitHealthy()
		c.run(time.Second)
		disk := c.disks[leader.rank]
		disk.minSyncLatency = 600 * time.Millisecond
		// The next checkpoint is twice what proposals may run ahead of the disk.
		for before := disk.stored.Snapshot.GetIndex(); disk.stored.Snapshot.GetIndex() == before; c.run(30 * time.Millisecond) {
			sink := new(replySink)
			leader.submitBatch(sink, acquireCommand(fmt.Sprintf("%01000d", c.now), time.Minute, 0))
			c.waitFor(20*time.Millisecond, "a grant", func() bool { return sink.last.Code == locks.Granted })
			if c.expect(c.now < 30*time.Second, "no checkpoint completed"); c.checker.violation != "" {
				return
			}
		}
	},
	"a switchover does not wait for the leader's slow disk": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		c.disks[leader.rank].minSyncLatency = 900 * time.Millisecond
		c.expectLatency(leader, 200*time.Millisecond, 5*time.Millisecond)
		leader.runRequest(func() { leader.node.Switchover(c.cfg.Names[2]) })
		c.expect(c.awaitNewLeader(leader, 50*time.Millisecond) == c.nodes[2], "the switchover did not make n2 the leader")
	},
	"a leader whose every write stalls briefly is replaced": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		c.disks[leader.rank].minSyncLatency = time.Second + c.randomDuration(time.Second)
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted)
		c.expectLatency(c.awaitNewLeader(leader, 3*time.Second), 200*time.Millisecond, 5*time.Millisecond)
	},
	"a slow disk is reported once, to all nodes, until it recovers": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		reported := func() bool { return leader.node.Status().Quorum.Members[1].Disk == replica.DiskSlow }
		for range 3 {
			c.disks[1].stalledUntil = c.now + 300*time.Millisecond
			c.expectReply(leader, acquireCommand(fmt.Sprint(c.now), 0, 0), locks.Granted)
			c.run(400 * time.Millisecond)
		}
		warnings := strings.Count(strings.Join(c.trace, ""), "the disk is slow")
		c.expect(reported() && c.nodes[1].node.Status().Quorum.SlowDisk && warnings == 1, "the leader sees the slow disk of n1: %v, after %d warnings; want the leader and n1 to report it, with 1 warning", reported(), warnings)
		c.waitFor(15*time.Second, "the slow-disk report to clear", func() bool { return !reported() })
	},
	"failback waits for a healthy disk, even in an idle cluster": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		c.cfg.FailbackDelay = 10 * time.Second
		leader := c.awaitFollowerFirst()
		term := leader.node.Status().Quorum.Term
		c.disks[0].maxSyncLatency = pickRandom(c.rand, 900*time.Millisecond, 3*time.Second)
		c.run(time.Minute)
		c.expect(c.leader() == leader && leader.node.Status().Quorum.Term == term, "the leader or the term changed while the disk of n0 was slow")
		c.disks[0].maxSyncLatency = time.Millisecond
		c.expect(c.awaitNewLeader(leader, 15*time.Second) == c.nodes[0], "no failback after the disk recovered")
	},
	"a failback that does not complete doubles the delay": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		c.cfg.FailbackDelay = 20 * time.Second
		leader := c.awaitFollowerFirst()
		for end := c.now + time.Minute; c.leader() == leader && c.now < end; {
			c.run(100 * time.Microsecond)
		}
		c.isolate(c.nodes[0]) // it has campaigned, and gets no vote
		c.run(4 * time.Second)
		c.healAll()
		c.waitFor(20*time.Second, "n1 to lead again, by its election or its own failback", func() bool { return c.leader() == leader })
		c.run(35 * time.Second)
		c.expect(c.leader() != nil && c.leader() != c.nodes[0], "no node leads, or failback was retried without doubling the delay")
		c.waitFor(10*time.Second, "the second failback", func() bool { return c.leader() == c.nodes[0] })
	},
	"a node with a slow disk is the last choice as a successor": func(c *raftCluster) {
		c.setLatencies(time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		c.disks[1].stalledUntil = c.now + 300*time.Millisecond
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted)
		c.run(500 * time.Millisecond)
		pickRandom(c.rand, leader.beginShutdown, leader.crash)()
		c.expect(c.awaitNewLeader(leader, time.Second) == c.nodes[2], "the new leader is not n2, the successor with a healthy disk")
	},
}
