package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

func init() { maps.Copy(raftScenarios, raftExpiryScenarios) }

const (
	longKeyCount    = 1500
	expiryRoundTrip = 20 * time.Millisecond
)

// submitBatch sends commands as one batch of a new session.
func (p *process) submitBatch(sink *replySink, batch ...locks.Command) {
	p.runRequest(func() { p.node.Open(locks.Origin{}, sink).Submit(batch, func() {}) })
}

// holdLongKeys starts a cluster with 1.5 MB of keys whose leases end together after d, and returns its
// leader a second later. The key "busy" stays held, and its queue is full.
func (c *raftCluster) holdLongKeys(d time.Duration) (leader *process) {
	c.setLatencies(expiryRoundTrip, time.Millisecond)
	c.chunkSize = 0           // the default
	c.checker.verbose = false // the nodes would log every key
	c.adjustNode = append(c.adjustNode, func(_ *process, cfg *node.Config) {
		cfg.Table.MaxWaitersPerKey, cfg.HistoryBytes, cfg.AuditPrefixes = 1, 0, nil
	})
	leader = c.awaitHealthy()
	leader.submitBatch(new(replySink), acquireCommand("busy", time.Minute, 0), acquireCommand("busy", 0, 0))
	start := c.now
	var batch []locks.Command
	for i := range longKeyCount {
		if batch = append(batch, acquireCommand(fmt.Sprintf("%01024d", i), start+d-c.now, 0)); len(batch) == 100 {
			leader.submitBatch(new(replySink), batch...)
			batch = nil
			c.run(expiryRoundTrip)
		}
	}
	c.run(start + time.Second - c.now - 1)
	c.expect(leader.table.Stats().Held == longKeyCount+1, "%d keys are held, want %d", leader.table.Stats().Held, longKeyCount+1)
	c.messages.maxEntryBytes, c.messages.maxInFlight = 0, 0
	return leader
}

func (c *raftCluster) expectSmallEntries() {
	c.expect(c.messages.maxEntryBytes < 400<<10, "a Raft entry had %d bytes, want less than 400 KiB", c.messages.maxEntryBytes)
}

// expectGrantsDuringExpiry acquires other keys until the long keys are gone.
func (c *raftCluster) expectGrantsDuringExpiry(leader *process) {
	expired := func() bool { return leader.table.Stats().KeyBytes < 1024 }
	for end := c.now + 2*time.Second; !expired() && c.now < end; {
		sink := new(replySink)
		leader.submitBatch(sink, acquireCommand(fmt.Sprint(c.now), time.Minute, 0))
		c.waitFor(expiryRoundTrip*3/2, "a grant", func() bool { return sink.last.Code == locks.Granted })
	}
	c.expect(expired(), "%d keys remain after their leases should have expired", leader.table.Stats().Keys)
	c.expect(c.awaitHealthy() == leader, "the leader changed")
	c.expectSmallEntries()
	c.expect(c.messages.maxInFlight <= 6, "%d entries were in flight, want at most 6", c.messages.maxInFlight)
}

var raftExpiryScenarios = map[string]func(*raftCluster){
	"mass expiry makes small entries and delays no grant, even with requests at a limit": func(c *raftCluster) {
		leader := c.holdLongKeys(time.Second)
		c.run(time.Millisecond)
		refused := new(replySink)
		leader.submitBatch(refused, slices.Repeat([]locks.Command{acquireCommand("busy", 0, 0)}, 20)...)
		c.expectGrantsDuringExpiry(leader)
		c.expect(refused.last.Code == locks.LimitKeyWaiters, "an acquire on a full queue got %v, want LimitKeyWaiters", refused.last.Code)
	},
	"mass expiry makes small entries if it begins while a request stalls the leader": func(c *raftCluster) {
		var stall time.Duration
		c.adjustNode = append(c.adjustNode, func(p *process, cfg *node.Config) {
			cfg.Observe = func(replica.Position, []locks.Event) { p.clockAtBoot, stall = p.clockAtBoot.Add(stall), 0 }
		})
		leader := c.holdLongKeys(time.Second)
		stall = 25 * time.Millisecond
		c.expectGrantsDuringExpiry(leader)
	},
	"a leader that was deposed during mass expiry expires leases in its next epoch": func(c *raftCluster) {
		first := c.holdLongKeys(time.Second)
		c.isolate(first) // what it expires now never commits
		c.awaitNewLeader(first, 5*time.Second)
		second := c.awaitHealthy()
		takeovers := first.node.PossibleTakeovers()
		second.runRequest(func() { second.node.Switchover(c.cfg.Names[first.rank]) })
		c.expect(c.awaitNewLeader(second, time.Second) == first, "the switchover failed")
		c.expect(first.node.PossibleTakeovers() > takeovers, "the activation does not count as a takeover")
		c.expectReply(first, acquireCommand("short", time.Millisecond, 0), locks.Granted)
		c.waitFor(5*time.Second, "the leases to expire", func() bool { return first.table.Stats().Held == 1 })
	},
	"a crowded key makes small entries in a checkpoint during which it changes, and in a handoff": func(c *raftCluster) {
		c.setLatencies(expiryRoundTrip, time.Millisecond)
		c.chunkSize, c.checker.verbose = 0, false
		leader, holder, joined := c.awaitHealthy(), new(replySink), 0
		join := func(n int) { // 1,500 of them take 800 KB
			var batch []locks.Command
			for range n {
				joined++
				cmd := acquireCommand("crowd", time.Hour, locks.Shared)
				cmd.Ticket, cmd.Value = locks.Ticket{1, byte(joined), byte(joined >> 8)}, fmt.Appendf(nil, "%0256d", joined)
				cmd.Origin = &locks.Origin{Owner: string(cmd.Value[1:])}
				batch = append(batch, cmd)
			}
			leader.submitBatch(new(replySink), batch...)
			c.run(expiryRoundTrip / 2)
		}
		leader.submitBatch(holder, acquireCommand("crowd", time.Hour, 0))
		for range 30 {
			join(50)
		}
		c.wipeDisk(c.nodes[2]) // a new member needs a checkpoint
		c.nodes[2].start()
		for range 50 {
			join(2)
		}
		c.awaitHealthy()
		leader.submitBatch(holder, locks.Command{Op: locks.OpRelease, Key: []byte("crowd"), Token: holder.last.Token})
		c.waitFor(time.Second, "all waiters to hold the key", func() bool { return leader.table.Stats().Held == joined })
		c.wipeDisk(c.nodes[1])
		c.expect(c.awaitHealthy() == leader, "the leader changed")
		c.expectSmallEntries()
	},
	"a handoff to a crowd keeps few grants uncommitted": func(c *raftCluster) {
		const crowd = 5000
		const most = 64<<10/24 + 2*256 // grants of 24 bytes; the release and the last step exceed the limit
		c.setLatencies(100*time.Millisecond, time.Millisecond)
		c.chunkSize, c.checker.verbose = 0, false
		leader, holder := c.awaitHealthy(), new(replySink)
		leader.submitBatch(holder, acquireCommand("crowd", time.Hour, 0))
		batch := slices.Repeat([]locks.Command{acquireCommand("crowd", time.Hour, locks.Shared)}, crowd)
		for i := range batch {
			batch[i].Ref, batch[i].Ticket = uint64(i), locks.Ticket{1, byte(i), byte(i >> 8)}
		}
		leader.submitBatch(new(replySink), batch...)
		c.run(time.Second)
		leader.submitBatch(holder, locks.Command{Op: locks.OpRelease, Key: []byte("crowd"), Token: holder.last.Token})
		c.run(90 * time.Millisecond)
		c.expect(leader.table.Stats().Held <= most, "%d waiters were granted before a commit", leader.table.Stats().Held)
		c.waitFor(2*time.Second, "all waiters to hold the key", func() bool { return leader.table.Stats().Held == crowd })
	},
	"a checkpoint of long keys makes small entries": func(c *raftCluster) {
		c.holdLongKeys(time.Minute)
		c.wipeDisk(c.nodes[2]) // a new member needs a checkpoint
		c.awaitHealthy()
		c.expectSmallEntries()
	},
}
