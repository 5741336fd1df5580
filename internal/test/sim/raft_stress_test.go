package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// forRaftSeeds runs a scenario on three nodes with several seeds.
func forRaftSeeds(t *testing.T, seeds uint64, play func(*raftCluster)) {
	for seed := uint64(1); seed <= seeds; seed++ {
		c := newRaftCluster(seed, 3)
		c.cfg.FailbackDelay = time.Minute
		c.enableTrace()
		if play(c); c.checker.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, c.checker.violation, strings.Join(c.trace, "\n"))
		}
	}
}

// A client abandons a connection and gets the lock on another. Its first request then arrives late,
// and must not end the grant.
func TestRaftDelayedDuplicateDoesNotEndAGrant(t *testing.T) {
	forRaftSeeds(t, 2, func(c *raftCluster) {
		leader, request := c.awaitHealthy(), acquireCommand("k", time.Minute, 0)
		request.Ticket = locks.Ticket{1}
		c.expectReply(leader, request, locks.Granted)
		leader.runRequest(func() {
			abandoned := leader.node.Open(locks.Origin{}, new(replySink))
			abandoned.Submit([]locks.Command{request}, func() {})
			abandoned.Abandon()
		})
		c.run(10 * time.Second)
		c.expectReply(leader, acquireCommand("k", 0, locks.Try), locks.NotGranted)
	})
}

// Votes that take longer than the pause between two campaigns must not be discarded.
func TestRaftElectionWithASlowVoter(t *testing.T) {
	forRaftSeeds(t, 20, func(c *raftCluster) {
		c.latency = func() time.Duration { return time.Millisecond }
		leader := c.awaitHealthy()
		term := leader.node.Status().Quorum.Term
		c.run(time.Second)
		c.disks[2].stalledUntil = c.now + 150*time.Millisecond
		leader.crash()
		elections := c.awaitNewLeader(leader, time.Second).node.Status().Quorum.Term - term
		c.expect(elections == 1, "the failover took %d elections, want 1", elections)
	})
}

// A vote counts only after an fsync, which may first wait for another. One election must suffice
// whichever disks are slow, as long as none stalls.
func TestRaftElectionWithSlowDisks(t *testing.T) {
	const ms = time.Millisecond
	for _, latencies := range [][3]time.Duration{
		{150 * ms, 150 * ms, 150 * ms}, {600 * ms, 600 * ms, 600 * ms}, {900 * ms, 900 * ms, 900 * ms},
		{0, 0, 600 * ms}, {0, 600 * ms, 0}, {0, 200 * ms, 800 * ms},
	} {
		t.Run(fmt.Sprint(latencies), func(t *testing.T) {
			forRaftSeeds(t, 10, func(c *raftCluster) {
				c.latency = func() time.Duration { return ms }
				leader := c.awaitHealthy()
				term := leader.node.Status().Quorum.Term
				for i, latency := range latencies {
					c.disks[i].minSyncLatency = latency
				}
				c.run(time.Second + c.randomDuration(2*time.Second))
				leader.crash()
				elections := c.awaitNewLeader(leader, 30*time.Second).node.Status().Quorum.Term - term
				c.expect(elections == 1, "the failover took %d elections, want 1", elections)
			})
		})
	}
}

// If the round trip exceeds the stagger between campaigns, two voters campaign concurrently. One
// election must still suffice.
func TestRaftElectionOverSlowLinks(t *testing.T) {
	forRaftSeeds(t, 20, func(c *raftCluster) {
		c.latency = func() time.Duration { return 20*time.Millisecond + c.randomDuration(2*time.Millisecond) }
		leader := c.awaitHealthy()
		term := leader.node.Status().Quorum.Term
		c.run(time.Second)
		leader.crash()
		elections := c.awaitNewLeader(leader, 5*time.Second).node.Status().Quorum.Term - term
		c.expect(elections == 1, "the failover took %d elections, want 1", elections)
	})
}

// erraticClient sends random commands, including those that raftClient never sends.
type erraticClient struct {
	proc      *process
	bootID    uint64
	session   *node.Session
	lastGrant locks.Command // key and token of its last grant
}

func (x *erraticClient) Push(r *locks.Reply) {
	if r.Code == locks.Granted {
		x.lastGrant = locks.Command{Key: []byte(string(r.Key)), Token: r.Token}
	}
}

func (x *erraticClient) sendRandomCommand(c *raftCluster, p *process) {
	r := c.rand
	if x.proc != p || x.bootID != p.bootID {
		x.proc, x.bootID, x.session = p, p.bootID, p.node.Open(locks.Origin{Owner: pickRandom(r, "a", "b")}, x)
	}
	cmd := locks.Command{Key: []byte(keyName(r.IntN(12))), Ticket: locks.Ticket{byte(r.IntN(6))}, Ref: 1 + r.Uint64N(8)}
	switch n := r.IntN(20); {
	case n == 0:
		x.proc = nil
		x.session.Abandon()
		return
	case n < 4:
		cmd.Op = pickRandom(r, locks.OpCancel, locks.OpCancelTicket, locks.OpTicketSent, locks.OpRemoveWaiter)
	case n < 10 && x.lastGrant.Token != 0:
		cmd = x.lastGrant
		cmd.Op = pickRandom(r, locks.OpRelease, locks.OpExtend, locks.OpForce, locks.OpUndelivered)
		cmd.Final = cmd.Op == locks.OpExtend && r.IntN(2) == 0
	default:
		cmd.Op, cmd.Wait, cmd.Slots = locks.OpAcquire, c.randomDuration(3*time.Second), pickRandom[uint16](r, 0, 0, 0, 3)
		cmd.Flags = pickRandom(r, 0, locks.Try, locks.Shared) | pickRandom(r, 0, locks.Bound, locks.Contended, locks.TicketUnsent)
		cmd.Resize, cmd.Value = r.IntN(4) == 0, []byte(pickRandom(r, "", "v", "w"))
	}
	cmd.Lease = c.randomDuration(2 * time.Second)
	x.session.Submit([]locks.Command{cmd}, func() {})
}

// An entry that does not reproduce the leader's table would stop every follower, and again after each restart.
func TestRaftNoCommandDiverges(t *testing.T) {
	forRaftSeeds(t, *raftSeeds/10, func(c *raftCluster) {
		c.awaitHealthy()
		c.clients = []*raftClient{{cluster: c}} // idle, but injectFault needs a client
		var clients [6]erraticClient
		for i := range 2000 {
			if i%200 == 100 {
				c.injectFault()
			}
			if p, x := c.leader(), &clients[i%len(clients)]; p != nil && !p.paused {
				p.runRequest(func() { x.sendRandomCommand(c, p) })
			}
			c.run(c.randomDuration(15 * time.Millisecond))
		}
		c.run(20 * time.Second)
		c.healAndRecover()
	})
}
