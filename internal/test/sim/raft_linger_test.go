package sim

import (
	"maps"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

func init() { maps.Copy(raftScenarios, raftLingerScenarios) }

// nativeSink is a native connection: its client is not told that an acquire was queued.
type nativeSink struct {
	node.Sink
	queued *int // counts those acquires
}

func (x nativeSink) Queued(*locks.Reply) (silent bool) {
	*x.queued++
	return true
}

func (x nativeSink) Push(r *locks.Reply) {
	if r.Code != locks.Queued {
		x.Sink.Push(r)
	}
}

type sinkFunc func(*locks.Reply)

func (f sinkFunc) Push(r *locks.Reply) { f(r) }

const (
	lingerRoundTrip = time.Millisecond
	oneCommit       = lingerRoundTrip + 300*time.Microsecond
)

// holdHotKey returns the idle leader of a cluster in which the key "hot" is held.
func (c *raftCluster) holdHotKey(holder node.Sink, flags locks.Flags) *process {
	c.setLatencies(lingerRoundTrip, 100*time.Microsecond)
	leader := c.awaitHealthy()
	leader.runRequest(func() {
		leader.node.Open(locks.Origin{}, holder).Submit([]locks.Command{acquireCommand("hot", time.Minute, flags)}, nil)
	})
	c.run(time.Second + c.randomDuration(time.Second))
	return leader
}

// queueSilently submits an acquire of "hot" on a new native connection, and more in the same batch.
func (c *raftCluster) queueSilently(p *process, sink node.Sink, more ...locks.Command) *node.Session {
	waiter, before := acquireCommand("hot", time.Minute, 0), c.silentlyQueued
	waiter.Ticket = locks.Ticket{1, byte(before)}
	session := p.node.Open(locks.Origin{}, nativeSink{sink, &c.silentlyQueued})
	p.runRequest(func() { session.Submit(append([]locks.Command{waiter}, more...), nil) })
	c.expect(c.silentlyQueued == before+1, "the acquire was not queued")
	return session
}

func (c *raftCluster) expectWaiters(p *process, want int) {
	got := p.table.Stats().Waiters
	c.expect(got == want, "n%d has %d waiters, want %d", p.rank, got, want)
}

func (c *raftCluster) lastIndexOfFollower() uint64 {
	entries := c.disks[1].stored.Entries
	return entries[len(entries)-1].GetIndex()
}

// ruleOutSuccessors lets a switchover to each follower fail.
func (c *raftCluster) ruleOutSuccessors(leader *process) {
	for _, follower := range c.nodes[1:3] { // a node that has failed to take over is not asked again for a while
		c.isolate(follower)
		leader.runRequest(func() { leader.node.Switchover(c.cfg.Names[follower.rank]) })
		c.run(2 * c.cfg.FailureTimeout)
		for _, l := range slices.Clone(follower.peerConns) { // with the request to campaign
			l.reset()
		}
		c.expect(c.awaitHealthy() == leader, "the switchover has succeeded")
	}
}

// loopOnHotKey acquires and releases "hot" for ever, and counts the grants.
func (c *raftCluster) loopOnHotKey(p *process, grants *int) {
	var session *node.Session
	send := func(cmd locks.Command) {
		c.after(c.randomDuration(200*time.Microsecond), func() { p.runRequest(func() { session.Submit([]locks.Command{cmd}, nil) }) })
	}
	acquire := acquireCommand("hot", time.Minute, 0)
	session = p.node.Open(locks.Origin{}, nativeSink{sinkFunc(func(r *locks.Reply) {
		switch r.Code {
		case locks.Granted:
			*grants++
			send(locks.Command{Op: locks.OpRelease, Key: acquire.Key, Token: r.Token})
		case locks.Released:
			send(acquire)
		}
	}), &c.silentlyQueued})
	send(acquire)
}

var raftLingerScenarios = map[string]func(*raftCluster){
	"a lock handoff takes one commit": func(c *raftCluster) {
		c.setLatencies(lingerRoundTrip, 100*time.Microsecond)
		c.checker.verbose = false
		leader, grants := c.awaitHealthy(), 0
		before := c.lastIndexOfFollower()
		for range 20 {
			c.loopOnHotKey(leader, &grants)
		}
		c.run(300 * time.Millisecond)
		commits := c.lastIndexOfFollower() - before
		c.expect(grants > 100 && float64(commits) <= 1.05*float64(grants), "%d commits for %d grants", commits, grants)
	},
	"a waiter is replicated within a few commit times, however many follow it": func(c *raftCluster) {
		leader := c.holdHotKey(new(replySink), 0)
		before := c.lastIndexOfFollower()
		c.queueSilently(leader, new(replySink))
		sleep := leader.node.RunDue() // the simulation's own timer has a fixed interval
		c.expect(sleep <= 5*oneCommit, "the node's timer sleeps for %v", sleep)
		c.run(5 * oneCommit)
		leader.runRequest(func() { leader.node.RunDue() })
		c.run(oneCommit)
		c.expect(c.lastIndexOfFollower() == before+1, "a lone waiter is not in a follower's log")
		for range 6 {
			c.queueSilently(leader, new(replySink))
			c.run(oneCommit)
		}
		c.expect(c.lastIndexOfFollower() == before+2, "later waiters have delayed the second one")
	},
	"slow commits do not keep a waiter out of the log for long": func(c *raftCluster) {
		c.setLatencies(200*time.Millisecond, time.Millisecond)
		leader := c.awaitHealthy()
		c.expectReply(leader, acquireCommand("hot", time.Minute, 0), locks.Granted)
		c.run(time.Second)
		before := c.lastIndexOfFollower()
		c.queueSilently(leader, new(replySink))
		c.run(100*time.Millisecond + timerInterval + 110*time.Millisecond) // the delay, the next timer and the way there
		c.expect(c.lastIndexOfFollower() == before+1, "the waiter is not in a follower's log")
	},
	"a switchover or a shutdown keeps a waiter that has just arrived": func(c *raftCluster) {
		leader := c.holdHotKey(new(replySink), 0)
		c.queueSilently(leader, new(replySink))
		pickRandom(c.rand, leader.beginShutdown, func() { leader.runRequest(func() { leader.node.Switchover(c.cfg.Names[1]) }) })()
		c.expectWaiters(c.awaitNewLeader(leader, 50*time.Millisecond), 1)
	},
	"a shutdown without a successor commits a waiter that has just arrived": func(c *raftCluster) {
		leader := c.holdHotKey(new(replySink), 0)
		c.ruleOutSuccessors(leader)
		c.queueSilently(leader, new(replySink))
		leader.beginShutdown()
		c.run(oneCommit)
		c.expect(!leader.up, "the shutdown takes longer than one commit")
		c.expectWaiters(c.awaitNewLeader(leader, 3*time.Second), 1)
	},
	"a shutdown without a successor ends in time although commits are slow": func(c *raftCluster) {
		leader := c.holdHotKey(new(replySink), 0)
		c.ruleOutSuccessors(leader)
		c.setLatencies(c.cfg.FailureTimeout*7/10, c.cfg.FailureTimeout*9/10) // slow, but nothing counts as failed
		for _, d := range c.disks {
			d.minSyncLatency = d.maxSyncLatency
		}
		for range 6 { // the first batches fill the pipeline
			c.queueSilently(leader, new(replySink))
			c.run(5 * oneCommit)
			leader.runRequest(func() { leader.node.RunDue() })
		}
		leader.beginShutdown()
		c.waitFor(3*c.cfg.FailureTimeout+100*time.Millisecond, "the leader to exit", func() bool { return !leader.up })
	},
	"the timer sleeps while a waiter that is due cannot be proposed": func(c *raftCluster) {
		leader := c.holdHotKey(new(replySink), 0)
		c.disks[1].stalledUntil, c.disks[2].stalledUntil = c.now+100*time.Millisecond, c.now+100*time.Millisecond
		for range 5 { // the first batches fill the pipeline
			c.queueSilently(leader, new(replySink))
			c.run(5 * oneCommit)
			leader.runRequest(func() { c.expect(leader.node.RunDue() > 0, "the node's timer does not sleep") })
		}
	},
	"whatever a client waits for takes one commit after a new waiter": func(c *raftCluster) {
		holder, told := sinkFunc(func(*locks.Reply) {}), 0
		tell := sinkFunc(func(*locks.Reply) { told++ })
		leader := c.holdHotKey(holder, 0)
		expectTold := func(what string, ask func()) {
			told = 0
			c.queueSilently(leader, holder)
			leader.runRequest(ask)
			c.expect(told == 0, "%s did not wait for its commit", what)
			c.run(oneCommit)
			c.expect(told == 1, "%s did not come within one commit time", what)
			c.run(20 * oneCommit)
		}
		submit := func(sink node.Sink, cmd locks.Command) {
			leader.node.Open(locks.Origin{}, sink).Submit([]locks.Command{cmd}, nil)
		}
		expectTold("a refusal", func() { submit(tell, acquireCommand("hot", 0, locks.Try)) })
		expectTold("a queue position", func() { submit(tell, acquireCommand("hot", 0, 0)) })
		expectTold("a grant in a waiter's batch", func() { c.queueSilently(leader, tell, acquireCommand("free", time.Minute, 0)) })
		expectTold("a read", func() {
			_, epoch := leader.node.RoleAndEpoch()
			leader.node.BeginConfirm(epoch, func(bool) { told++ })
		})
	},
	"a notice of contention takes one commit": func(c *raftCluster) {
		notices := 0
		leader := c.holdHotKey(sinkFunc(func(r *locks.Reply) {
			if r.Op == 0 {
				notices++
			}
		}), locks.Contended)
		c.queueSilently(leader, new(replySink))
		c.expect(notices == 0, "the notice did not wait for its commit")
		c.run(oneCommit)
		c.expect(notices == 1, "%d notices came within one commit time, want 1", notices)
	},
}
