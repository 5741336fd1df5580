package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/codec"
	"holdfast/internal/node/feed"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

// TestRaftScenarios runs scripted scenarios for properties that random faults cannot check, each
// with several seeds.
func TestRaftScenarios(t *testing.T) {
	harness.Slow(t)
	for _, name := range slices.Sorted(maps.Keys(raftScenarios)) {
		play := raftScenarios[name]
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 8; seed++ {
				c := newRaftCluster(seed, 3)
				c.cfg.FailbackDelay = time.Minute
				c.enableTrace()
				if play(c); c.checker.violation != "" {
					t.Fatalf("seed %d (%s): %s\n%s", seed, name, c.checker.violation, strings.Join(c.trace, "\n"))
				}
			}
		})
	}
}

// expectReply sends a request, waits for its first reply and checks the code.
func (c *raftCluster) expectReply(p *process, cmd locks.Command, want locks.Code) *replySink {
	x := new(replySink)
	p.runRequest(func() { p.node.Open(locks.Origin{}, x).Submit([]locks.Command{cmd}, func() {}) })
	c.waitFor(3*time.Second, "a reply", func() bool { return x.last.Code != 0 })
	c.expect(x.last.Code == want, "%v of %s: got %v, want %v", cmd.Op, cmd.Key, x.last.Code, want)
	return x
}

func acquireCommand(key string, lease time.Duration, flags locks.Flags) locks.Command {
	return locks.Command{Op: locks.OpAcquire, Key: []byte(key), Lease: lease, Flags: flags}
}

func (c *raftCluster) expect(ok bool, format string, args ...any) {
	if !ok {
		c.fail(format, args...)
	}
}

func (c *raftCluster) waitFor(d time.Duration, what string, done func() bool) {
	for end := c.now + d; !done() && c.now < end; {
		c.run(5 * time.Millisecond)
	}
	c.expect(done(), "timed out after %v waiting for %s", d, what)
}

// awaitHealthy lets the cluster recover and returns its leader.
func (c *raftCluster) awaitHealthy() *process {
	c.healAndRecover()
	return cmp.Or(c.leader(), c.nodes[0])
}

// awaitNewLeader waits up to d for a leader other than old, and returns it.
func (c *raftCluster) awaitNewLeader(old *process, d time.Duration) *process {
	c.waitFor(d, "a new leader", func() bool { return c.leader() != nil && c.leader() != old })
	c.run(250 * time.Millisecond)
	return cmp.Or(c.leader(), old)
}

func (c *raftCluster) expectProblem(p *process, text string) {
	c.waitFor(3*time.Second, fmt.Sprintf("n%d to report %q", p.rank, text), func() bool { return strings.Contains(p.node.Active().Problem, text) })
}

func (c *raftCluster) expectExit(p *process, text string) {
	d := c.disks[p.rank]
	d.expectedError = text
	c.waitFor(3*time.Second, fmt.Sprintf("n%d to exit with %q", p.rank, text), func() bool { return d.failed })
}

// journalWithLocks is a priority-mode journal that contains this many held locks.
type journalWithLocks int

func (n journalWithLocks) Replay(each func(replica.Time, replica.Position, []byte) error) error {
	var events codec.Encoder
	for i := range int(n) {
		events.Add(&locks.Event{Kind: locks.EventGrant, Key: []byte(keyName(i)), Token: locks.Token(8 * (i + 1)), Lease: time.Hour, Slots: 1})
	}
	return each(quorum.ClockStart, replica.Position{Epoch: 8, Seq: 9}, slices.Concat(codec.SameLineage, events.Bytes()))
}

var raftScenarios = map[string]func(*raftCluster){
	"a cluster forms only with every node, above every mark": func(c *raftCluster) {
		const mark = locks.Token(1 << 52)
		c.nodes[2].tokenMark = mark
		c.nodes[0].start()
		c.nodes[1].start()
		c.run(5 * time.Second)
		c.expectProblem(c.nodes[0], "n2 is unreachable")
		leader := c.awaitHealthy()
		_, epoch := leader.node.RoleAndEpoch()
		token := c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted).last.Token
		c.expect(epoch > mark && token > epoch, "got epoch %d and token %d, want token > epoch > the token high-water mark %d", epoch, token, mark)
	},
	"without a majority a request is refused at once": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.nodes[1].crash()
		c.nodes[2].crash()
		start := c.now
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Moved)
		c.expect(c.now-start < 200*time.Millisecond, "the refusal took %v, want less than 200ms", c.now-start)
		c.expectProblem(leader, "1 of 3 voters reachable, 1 more needed")
	},
	"watchers see no grant that does not commit": func(c *raftCluster) {
		leader := c.awaitHealthy()
		grants := feed.Filter{Traffic: true, Types: []feed.Type{feed.Grant}}
		watch, _ := leader.node.Feed().Subscribe(grants)
		defer watch.Close()
		c.expectReply(leader, acquireCommand("committed", 0, 0), locks.Granted)
		c.isolate(leader)
		c.expectReply(leader, acquireCommand("never", 0, 0), locks.Moved)
		c.awaitNewLeader(leader, 3*time.Second)
		c.healAndRecover()
		seen := leader.node.Feed().Recent(grants, 10)
		c.expect(len(seen) == 1 && seen[0].Key == "committed", "watchers saw %+v, want only the committed grant", seen)
	},
	"an isolated leader refuses nothing on its own": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted)
		c.isolate(leader)
		c.expectReply(leader, acquireCommand("k", 0, locks.Try), locks.Moved)
	},
	"a disk error ends the process": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.disks[leader.rank].full = true
		c.isolate(leader) // otherwise the followers might commit the grant
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Moved)
		c.expectExit(leader, errDiskFull.Error())
	},
	"a leader with a stalled disk is replaced": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.disks[leader.rank].stalledUntil = c.now + time.Hour
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted) // the followers' disks are a majority
		c.expectReply(c.awaitNewLeader(leader, 3*time.Second), acquireCommand("k", 0, locks.Try), locks.NotGranted)
	},
	"a node whose table diverges stops": func(c *raftCluster) {
		leader, p := c.awaitHealthy(), c.nodes[1]
		p.table.Apply(p.now(), &locks.Event{Kind: locks.EventGrant, Key: []byte("stray"), Token: 8, Lease: time.Hour, Slots: 1})
		c.disks[1].expectedError = "diverged"
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted)
		c.expectExit(p, "diverged")
	},
	"a node whose disk was restored stops": func(c *raftCluster) {
		leader, p := c.awaitHealthy(), c.nodes[1]
		backup := c.disks[1].stored
		c.expectReply(leader, acquireCommand("k", 0, 0), locks.Granted)
		c.run(time.Second)
		p.crash()
		c.disks[1].stored = backup
		p.start()
		c.expectExit(p, "restored")
	},
	"a wiped node does not make a majority": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.nodes[2].crash()
		c.expectReply(leader, acquireCommand("k", time.Hour, 0), locks.Granted)
		c.nodes[1].crash()
		c.wipeDisk(leader)
		leader.start()
		c.nodes[2].start()
		c.run(10 * time.Second)
		c.expect(c.leader() == nil, "a leader was elected by two nodes that both lack an acknowledged grant")
		c.expectReply(c.awaitHealthy(), acquireCommand("k", 0, locks.Try), locks.NotGranted)
	},
	"one node that has lost its log prevents a new cluster": func(c *raftCluster) {
		c.awaitHealthy()
		former := pickRandom(c.rand, c.listedNodes()...)
		identity := pickRandom(c.rand, quorum.Identity{}, c.disks[former.rank].stored.Identity) // it may already have begun to rejoin
		for _, p := range c.listedNodes() {
			c.wipeDisk(p)
		}
		c.disks[former.rank].wasMember, c.disks[former.rank].stored.Identity = true, identity
		c.startAll()
		c.run(5 * time.Second)
		c.expect(c.leader() == nil, "a new cluster formed, although one node was a member of an earlier one")
		c.expectProblem(former, "lost its Raft log")
	},
	"a node that has lost its log rejoins": func(c *raftCluster) {
		c.expectReply(c.awaitHealthy(), acquireCommand("k", time.Hour, 0), locks.Granted)
		former := pickRandom(c.rand, c.listedNodes()...)
		c.wipeDisk(former)
		c.disks[former.rank].wasMember = true
		c.expectReply(c.awaitHealthy(), acquireCommand("k", 0, locks.Try), locks.NotGranted)
	},
	"a replay neither restarts nor shortens a lease": func(c *raftCluster) {
		c.expectReply(c.awaitHealthy(), acquireCommand("k", time.Minute, 0), locks.Granted)
		end := c.now + time.Minute
		c.run(10 * time.Second)
		c.nodes[1].crash()
		check := func() {
			c.healAndRecover()
			for _, p := range c.listedNodes() {
				view, _, _ := p.node.View([]byte("k"), 1, 0)
				c.expect(len(view.Holders) == 1 && (c.now+view.Holders[0].Lease-end).Abs() < 200*time.Millisecond, "n%d has %+v, want one holder whose lease expires at %v", p.rank, view, end)
			}
		}
		check()
		c.wipeDisk(c.nodes[2])
		check()
	},
	"the lease of a repeated acquire survives a failover": func(c *raftCluster) {
		first, delayed := c.awaitHealthy(), c.nodes[1]
		cmd := locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Lease: 20 * time.Second, Ticket: locks.Ticket{1}}
		c.extraLatency[[2]int{first.rank, delayed.rank}] = 500 * time.Millisecond // its copy of the lease expires that much later
		c.expectReply(first, cmd, locks.Granted)
		c.run(time.Second)
		c.healAndRecover()
		first.runRequest(func() { first.node.Switchover("n1") })
		c.awaitNewLeader(first, 2*time.Second)
		sent := c.now
		until := sent + c.expectReply(delayed, cmd, locks.Granted).last.Lease
		delayed.crash()
		next := c.awaitNewLeader(delayed, 2*time.Second)
		c.run(until - c.now - time.Millisecond)
		c.expectReply(next, acquireCommand("k", 0, locks.Try), locks.NotGranted)
	},
	"frequent failovers do not keep a dead holder": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.expectReply(leader, acquireCommand("k", time.Second, 0), locks.Granted)
		for end := c.now + 3500*time.Millisecond; c.now < end; {
			leader.runRequest(func() { leader.node.Switchover("") })
			leader = c.awaitNewLeader(leader, time.Second)
		}
		c.expectReply(leader, acquireCommand("k", 0, locks.Try), locks.Granted)
	},
	"a bound lock outlasts a silent leader": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.expectReply(leader, acquireCommand("k", time.Minute, locks.Bound), locks.Granted)
		leader.paused = true
		next := c.awaitNewLeader(leader, 2*time.Second)
		c.run(10 * time.Second)
		c.expectReply(next, acquireCommand("k", 0, locks.Try), locks.NotGranted)
	},
	"a queue keeps its order through a crash": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.expectReply(leader, acquireCommand("k", time.Minute, 0), locks.Granted)
		waiter := func(i byte) locks.Command {
			return locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Ticket: locks.Ticket{i}}
		}
		for i := range byte(3) {
			c.expectReply(leader, waiter(i+1), locks.Queued)
		}
		leader.crash()
		next := c.awaitNewLeader(leader, time.Second)
		for i := byte(3); i > 0; i-- {
			got := c.expectReply(next, waiter(i), locks.Queued).last.Position
			c.expect(got == uint32(i), "waiter %d is at queue position %d after the failover", i, got)
		}
	},
	"shutdown and failback transfer leadership without a replay": func(c *raftCluster) {
		first := c.awaitHealthy()
		first.beginShutdown()
		second := c.awaitNewLeader(first, 500*time.Millisecond)
		c.expect(!first.up && second.node.Status().Reason == replica.WhyStop.String(), "old leader still running: %v, reason for the promotion: %q; want a switchover by graceful shutdown", first.up, second.node.Status().Reason)
		replays := second.node.Status().Quorum.Replays
		first.start()
		c.run(55 * time.Second)
		c.expect(c.leader() == second, "failback came before its delay")
		c.expect(c.awaitNewLeader(second, 7*time.Second) == first, "no failback")
		c.expect(second.node.Status().Quorum.Replays == replays, "the old leader replayed its log")

		first.runRequest(func() { first.node.Switchover("n2") })
		c.run(90 * time.Second)
		c.expect(c.leader() == c.nodes[2] && first.node.Active().FailbackSuspended, "failback undid an operator's switchover")
	},
	"a leader that returns just when its clients are to be redirected serves them": func(c *raftCluster) {
		old := c.awaitHealthy()
		d, successor := c.disks[old.rank], c.nodes[(old.rank+1)%3]
		term := d.stored.State.GetTerm()
		until := func(done func() bool) {
			for end := c.now + time.Second; !done() && c.now < end; {
				c.run(10 * time.Microsecond)
			}
		}
		old.deliverInput(replica.SwitchoverRequested{To: replica.Rank(successor.rank)})
		until(func() bool { return c.leader() != old })
		redirectAt := c.now + c.cfg.FailureTimeout
		successor.crash()
		until(func() bool { return d.stored.State.GetTerm() > term+1 })
		d.stalledUntil = redirectAt // so that the first entry of its next term commits at that moment
		c.run(3 * time.Second)
		c.expect(c.leader() != nil, "no node is active")
		c.expectReply(cmp.Or(c.leader(), old), acquireCommand("k", 0, 0), locks.Granted)
	},
	"a node is removed only when stopped, and stays out": func(c *raftCluster) {
		c.size = 4
		leader := c.awaitHealthy()
		remove := func(name string) (err error) {
			leader.runRequest(func() { err = leader.node.BeginRemoveMember(name) })
			c.run(time.Second)
			return err
		}
		c.expect(errors.Is(remove("n9"), node.ErrNoMember), "removing an unknown node did not fail with ErrNoMember")
		c.expect(remove("n3") != nil, "the removal of a running node was accepted")
		c.nodes[3].crash()
		c.run(time.Second)
		c.expect(remove("n3") == nil, "the removal of a stopped node was refused")
		c.nodes[2].crash()
		c.nodes[3].start()
		c.run(10 * time.Second)
		c.expect(remove("n2") != nil && len(leader.node.Status().Quorum.Members) == 3, "want the removal of n2 refused and 3 members, got %+v", leader.node.Status().Quorum)
		c.expect(strings.Contains(strings.Join(c.trace, ""), "seems to have been removed"), "n3 did not log that it seems to have been removed")
		c.wipeDisk(c.nodes[3])
		c.healAndRecover()
	},
	"a member that is elected with its own removal in its log steps down": func(c *raftCluster) {
		c.size = 4
		leader, p := c.awaitHealthy(), c.nodes[3]
		p.crash()
		c.run(time.Second)
		c.setCut(0, 1, true)
		c.setCut(0, 2, true)
		leader.runRequest(func() { c.expect(leader.node.BeginRemoveMember("n3") == nil, "the removal was refused") })
		p.start()
		c.run(500 * time.Millisecond)
		leader.crash()
		c.waitFor(10*time.Second, "a leader among the others", func() bool { return c.leader() != nil && c.leader() != p })
		c.beingRemoved = p
		c.healAndRecover()
	},
	"a migration survives crashes of the founder": func(c *raftCluster) {
		c.disks[0].importJournal = journalWithLocks(100)
		for range 5 {
			c.startAll()
			c.run(c.randomDuration(800 * time.Millisecond))
			c.nodes[0].crash()
		}
		held := c.awaitHealthy().node.Status().Stats.Held
		c.expect(held == 100, "%d locks are held after the migration, want 100", held)
	},
	"a migration refuses a journal that is behind": func(c *raftCluster) {
		c.disks[1].journalPosition = replica.Position{Epoch: 8, Seq: 10}
		c.startAll()
		c.run(5 * time.Second)
		c.expectProblem(c.nodes[0], "the journal of n1 is ahead")
		c.expect(c.disks[0].stored.Identity == quorum.Identity{}, "n0 created a Raft log, although its journal is behind")
	},
	"a node of another cluster is refused": func(c *raftCluster) {
		leader := c.awaitHealthy()
		c.nodes[2].crash()
		c.disks[2].stored.Identity.Cluster++
		c.nodes[2].start()
		c.run(2 * time.Second)
		c.expect(strings.Contains(leader.node.Members()[2].Refused, "different Raft clusters"), "n2 was not refused as a member of another Raft cluster: %+v", leader.node.Members()[2])
	},
	"the log stays bounded while a follower is down": func(c *raftCluster) {
		c.raftConfig.CheckpointBytes = 4 << 10
		leader := c.awaitHealthy()
		c.nodes[2].crash()
		for i := range 200 {
			c.expectReply(leader, acquireCommand(keyName(i), 10*time.Millisecond, 0), locks.Granted)
		}
		entries := len(c.disks[0].stored.Entries)
		c.expect(entries < 40, "the Raft log has %d entries, want fewer than 40", entries)
		c.healAndRecover()
	},
}
