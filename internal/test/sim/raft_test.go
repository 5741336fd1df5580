package sim

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/quorum"
)

var raftSeeds = flag.Uint64("raft-seeds", 100, "number of seeds to run in Raft mode")

// TestRaftSimulation runs random overlapping faults on clusters of 3 and 5 nodes.
func TestRaftSimulation(t *testing.T) {
	if *singleSeed != 0 {
		c := runRaftSimulation(*singleSeed, true)
		t.Log(strings.Join(c.trace, "\n"))
		if c.checker.violation != "" {
			t.Error(c.checker.violation)
		}
		return
	}
	var next, grants, poolGrants, silent, pipelined atomic.Uint64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < *raftSeeds && !(*stopAtFirstFailure && t.Failed()); i = next.Add(1) - 1 {
				c := runRaftSimulation(*firstSeed+i, false)
				grants.Add(uint64(len(c.oracle.ticketByToken)))
				silent.Add(uint64(c.silentlyQueued))
				if c.lab != nil {
					poolGrants.Add(uint64(c.lab.grants))
				}
				if c.messages.maxInFlight > 2 {
					pipelined.Add(1)
				}
				if c.checker.violation != "" {
					t.Errorf("seed %d (raft): %s\nto reproduce: go test ./internal/test/sim -run '^TestRaftSimulation$' -v -seed %[1]d", *firstSeed+i, c.checker.violation)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("ran %d seeds, starting at %d: %d grants, %d waiters without a response, and %d runs with three or more entries in flight", *raftSeeds, *firstSeed, grants.Load(), silent.Load(), pipelined.Load())
	if grants.Load() < 10**raftSeeds || poolGrants.Load() < *raftSeeds || silent.Load() < *raftSeeds || pipelined.Load() < *raftSeeds/4 {
		t.Error("the workload is too light: want 10 grants, one of a resource and one waiter without a response per run, and three or more entries in flight in a quarter of the runs")
	}
}

func TestRaftSeedIsDeterministic(t *testing.T) {
	for seed := range uint64(5) {
		if !slices.Equal(runRaftSimulation(seed, true).trace, runRaftSimulation(seed, true).trace) {
			t.Errorf("seed %d is not deterministic: two runs gave different traces", seed)
		}
	}
}

func runRaftSimulation(seed uint64, verbose bool) (c *raftCluster) {
	c = newRaftCluster(seed, []int{3, 3, 5}[seed%3])
	if verbose {
		c.enableTrace()
	}
	defer func() {
		if cause := recover(); cause != nil {
			c.fail("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	c.keyUsages = raftKeyUsages[:]
	c.mixReleases(c.rand)
	if seed%11 == distantProfileRemainder || seed%11 == distantFaultsRemainder {
		c.drawDistances(c.rand, c.size)
	}
	if seed%11 == distantProfileRemainder {
		c.raftConfig = quorum.Config{} // tiny batches and checkpoints would not last for a round trip
	}
	c.startAll()
	c.startClients()
	c.startLab(seed, true, func() bool { return c.faultsEnded })
	if seed%11 == distantProfileRemainder {
		c.playDistantEvents()
	} else {
		c.injectFaults()
	}
	c.log("fault injection ends")
	c.faultsEnded = true
	c.healAndRecover()
	c.lab.checkFinalList()
	c.checkHistories()
	return c
}

func (c *raftCluster) playDistantEvents() {
	run := distantRun{c.world, c.rand, c.listedNodes()}
	for range 2 {
		run.play(pickRandom(c.rand, distantEvents...))
	}
}

func (c *raftCluster) injectFaults() {
	formed := 2*time.Second + 3*c.relinkTime()
	c.run(pickRandom(c.rand, c.randomDuration(formed/2), formed, formed)) // some faults hit the bootstrap
	for range 3 + c.rand.IntN(10) {
		c.injectFault()
		c.run(c.randomDuration(pickRandom(c.rand, 30*time.Millisecond, time.Second, 3*time.Second)))
	}
}

// startClients starts the workload that the oracle checks.
func (c *raftCluster) startClients() {
	for id := range byte(4) {
		c.clients = append(c.clients, &raftClient{cluster: c, id: id + 1, target: c.nodes[0]})
		c.clients[id].nextRound()
	}
	c.scheduleReads()
}

func (c *raftCluster) scheduleReads() {
	for _, p := range c.listedNodes() {
		if p.up && p.node.Active().Here {
			p.runRequest(func() { c.oracle.checkRead(p, c.rand.IntN(len(raftKeyUsages))) })
		}
	}
	c.after(c.randomDuration(400*time.Millisecond), c.scheduleReads)
}

func (c *raftCluster) afterRandomDelay(limit time.Duration, what string, do func()) {
	c.after(c.randomDuration(limit), func() {
		c.log("%s", what)
		do()
	})
}

func (c *raftCluster) restartLater(p *process, limit time.Duration) {
	c.afterRandomDelay(limit, fmt.Sprintf("start n%d", p.rank), func() {
		if p.rank < c.size {
			p.startIfDown()
		}
	})
}

var raftFaults = strings.Fields("crash crash restart power pause stop handoff stall slowdisk full wipe resize remove drop isolate isolate split oneway slow snap upgrade rollback")

func (c *raftCluster) injectFault() {
	kind, p, other := pickRandom(c.rand, raftFaults...), pickRandom(c.rand, c.listedNodes()...), c.rand.IntN(c.size)
	if leader := c.leader(); leader != nil && c.rand.IntN(3) > 0 {
		p = leader
	}
	c.log("fault %s n%d (peer, if the fault needs one: n%d)", kind, p.rank, other)
	p.startIfDown()
	switch kind {
	case "crash":
		p.crash()
		c.clockSkews[p.rank] = c.randomSkew()
		c.restartLater(p, 3*time.Second)
	case "restart":
		p.crash()
		c.restartLater(p, 30*time.Millisecond)
	case "power":
		for _, p := range c.listedNodes() {
			p.crash()
			c.restartLater(p, time.Second)
		}
	case "pause":
		p.paused = true
		c.afterRandomDelay(4*time.Second, fmt.Sprintf("resume n%d", p.rank), p.resume)
	case "stop":
		p.beginShutdown()
		c.restartLater(p, 3*time.Second)
	case "handoff":
		p.runRequest(func() { p.node.Switchover(c.cfg.Names[other]) })
	case "stall":
		c.disks[p.rank].stalledUntil = c.now + c.randomDuration(4*time.Second)
	case "slowdisk":
		d := c.disks[p.rank]
		normal := min(d.maxSyncLatency, 40*time.Millisecond)
		d.maxSyncLatency = pickRandom(c.rand, 200*time.Millisecond, 600*time.Millisecond, 1500*time.Millisecond)
		c.afterRandomDelay(8*time.Second, fmt.Sprintf("the disk of n%d is fast again", p.rank), func() { c.disks[p.rank].maxSyncLatency = normal })
	case "remove":
		c.interruptRemoval(c.nodes[other])
	case "full":
		c.disks[p.rank].full = true
		c.restartLater(p, 3*time.Second)
	case "wipe":
		if c.canLoseADisk() {
			c.wipeDisk(p)
			c.restartLater(p, time.Second)
		}
	case "upgrade":
		if p = c.firstOldNode(); p != nil && p.up {
			p.release.upgradeOdds = 1
			p.beginShutdown()
			c.restartLater(p, 3*time.Second)
		}
	case "rollback": // without its log, which the old release may be unable to read
		if c.canLoseADisk() {
			c.wipeDisk(p)
			p.release.old, p.release.upgradeOdds = true, 0
			c.restartLater(p, time.Second)
		}
	case "resize":
		c.resize()
	case "drop":
		pickRandom(c.rand, c.clients...).disconnect(p)
	default:
		c.injectNetworkFault(kind, p, other)
	}
}

func (c *raftCluster) injectNetworkFault(kind string, p *process, other int) {
	switch kind {
	case "isolate":
		c.isolate(p)
	case "split":
		sides := c.rand.Uint64()
		for a := range c.nodes {
			for b := range c.nodes {
				c.setCut(a, b, sides>>a&1 != sides>>b&1)
			}
		}
	case "oneway":
		path := pickRandom(c.rand, [2]int{p.rank, other}, [2]int{other, p.rank})
		c.setCut(path[0], path[1], true)
	case "slow":
		c.extraLatency[[2]int{p.rank, other}] = c.randomDuration(600 * time.Millisecond)
	case "snap":
		for _, l := range slices.Clone(p.peerConns) {
			l.reset()
		}
	}
	c.afterRandomDelay(5*time.Second, "heal the network", c.healAll)
}

// canLoseADisk reports whether the last lost disk has been replaced. Otherwise another loss could
// permanently remove the majority, and the cluster would be right never to serve again.
func (c *raftCluster) canLoseADisk() bool {
	leader := c.leader()
	return leader != nil && c.beingRemoved == nil && len(leader.node.Status().Quorum.Members) == c.size &&
		!slices.ContainsFunc(c.disks[:c.size], func(d *raftDisk) bool { return !d.joined || d.lacksCommitOfChange() })
}

// resize adds a node to the peer list or removes the last one, and then does a rolling restart.
func (c *raftCluster) resize() {
	switch {
	case !c.canLoseADisk():
		return
	case c.size == len(c.nodes) || c.size > 3 && c.rand.IntN(2) == 0:
		c.size--
		c.wipeDisk(c.nodes[c.size])
		c.afterRandomDelay(time.Second, "remove the unlisted member", c.removeUnlisted)
	default:
		c.size++
	}
	for _, p := range c.listedNodes() {
		p.crash()
		p.start()
		c.run(c.randomDuration(700 * time.Millisecond))
	}
}

// interruptRemoval stops p and asks for its removal while the leader reaches only some followers.
// Then p returns and the leader crashes, so p may be elected with its own removal in its log.
func (c *raftCluster) interruptRemoval(p *process) {
	leader := c.leader()
	if c.size <= quorum.MinVoters || !c.canLoseADisk() || p == leader {
		return
	}
	c.beingRemoved = p
	p.crash()
	c.run(200 * time.Millisecond)
	for _, follower := range c.listedNodes() {
		if follower != p && follower != leader && c.rand.IntN(4) > 0 {
			c.setCut(leader.rank, follower.rank, true)
		}
	}
	leader.runRequest(func() { _ = leader.node.BeginRemoveMember(c.cfg.Names[p.rank]) }) // other faults may prevent it
	p.startIfDown()
	c.run(c.randomDuration(800 * time.Millisecond))
	leader.crash()
	c.restartLater(leader, 3*time.Second)
	c.afterRandomDelay(2*time.Second, "heal the network", c.healAll)
}
