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
)

var raftSeeds = flag.Uint64("raft-seeds", 100, "how many histories of Raft mode")

// TestRaftSimulation plays histories of overlapping faults on 3 and 5 nodes.
func TestRaftSimulation(t *testing.T) {
	if *oneSeed != 0 {
		c := playRaft(*oneSeed, true)
		t.Log(strings.Join(c.lines, "\n"))
		if c.check.fault != "" {
			t.Error(c.check.fault)
		}
		return
	}
	var next, grants atomic.Uint64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < *raftSeeds && !(*first && t.Failed()); i = next.Add(1) - 1 {
				c := playRaft(*from+i, false)
				grants.Add(uint64(len(c.oracle.tickets)))
				if c.check.fault != "" {
					t.Errorf("seed %d (raft; replay with -seed): %s", *from+i, c.check.fault)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d histories from seed %d on, %d grants", *raftSeeds, *from, grants.Load())
	if grants.Load() < 10**raftSeeds {
		t.Error("too few grants to show anything")
	}
}

func TestRaftSeedReplaysAlike(t *testing.T) {
	for seed := range uint64(5) {
		if !slices.Equal(playRaft(seed, true).lines, playRaft(seed, true).lines) {
			t.Errorf("seed %d gave two histories", seed)
		}
	}
}

func playRaft(seed uint64, verbose bool) (c *raftCluster) {
	c = newRaftCluster(seed, []int{3, 3, 5}[seed%3])
	if verbose {
		c.keepLines()
	}
	defer func() {
		if cause := recover(); cause != nil {
			c.fail("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	c.startAll()
	for id := range byte(4) {
		c.clients = append(c.clients, &raftClient{c: c, id: id + 1, at: c.nodes[0]})
		c.clients[id].nextRound()
	}
	c.keepReading()
	c.run(pick(c.rand, c.upTo(time.Second), 2*time.Second, 2*time.Second)) // some faults hit the bootstrap
	for range 3 + c.rand.IntN(10) {
		c.fault()
		c.run(c.upTo(pick(c.rand, 30*time.Millisecond, time.Second, 3*time.Second)))
	}
	c.log("faults end")
	c.quiet = true
	c.recover()
	c.checkHistories()
	return c
}

func (c *raftCluster) keepReading() {
	for _, p := range c.listed() {
		if p.up && p.n.Active().Here {
			p.ask(func() { c.oracle.read(p, c.rand.IntN(len(raftKeys))) })
		}
	}
	c.after(c.upTo(400*time.Millisecond), c.keepReading)
}

func (c *raftCluster) later(most time.Duration, what string, do func()) {
	c.after(c.upTo(most), func() {
		c.log("%s", what)
		do()
	})
}

func (c *raftCluster) restartLater(p *process, most time.Duration) {
	c.later(most, fmt.Sprintf("start n%d", p.rank), func() {
		if p.rank < c.size {
			p.startIfDown()
		}
	})
}

var raftFaults = strings.Fields("crash crash restart power pause stop handoff stall full wipe resize drop isolate isolate split oneway slow snap")

func (c *raftCluster) fault() {
	kind, p, other := pick(c.rand, raftFaults...), pick(c.rand, c.listed()...), c.rand.IntN(c.size)
	if leader := c.leader(); leader != nil && c.rand.IntN(3) > 0 {
		p = leader
	}
	c.log("fault %s n%d (n%d)", kind, p.rank, other)
	p.startIfDown()
	switch kind {
	case "crash":
		p.crash()
		c.clocks[p.rank] = c.skew()
		c.restartLater(p, 3*time.Second)
	case "restart":
		p.crash()
		c.restartLater(p, 30*time.Millisecond)
	case "power":
		for _, p := range c.listed() {
			p.crash()
			c.restartLater(p, time.Second)
		}
	case "pause":
		p.paused = true
		c.later(4*time.Second, fmt.Sprintf("resume n%d", p.rank), p.resume)
	case "stop":
		p.stop()
		c.restartLater(p, 3*time.Second)
	case "handoff":
		p.ask(func() { p.n.Handoff(c.cfg.Names[other]) })
	case "stall":
		c.disks[p.rank].stalled = c.now + c.upTo(4*time.Second)
	case "full":
		c.disks[p.rank].full = true
		c.restartLater(p, 3*time.Second)
	case "wipe":
		if c.canLoseADisk() {
			c.wipe(p)
			c.restartLater(p, time.Second)
		}
	case "resize":
		c.resize()
	case "drop":
		pick(c.rand, c.clients...).disconnect(p)
	default:
		c.networkFault(kind, p, other)
	}
}

func (c *raftCluster) networkFault(kind string, p *process, other int) {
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
		path := pick(c.rand, [2]int{p.rank, other}, [2]int{other, p.rank})
		c.setCut(path[0], path[1], true)
	case "slow":
		c.slow[[2]int{p.rank, other}] = c.upTo(600 * time.Millisecond)
	case "snap":
		for _, l := range slices.Clone(p.pipes) {
			l.snap()
		}
	}
	c.later(5*time.Second, "heal", c.healAll)
}

// canLoseADisk reports whether the last lost disk has been replaced. Without that a
// majority may be gone for good, and the cluster is right never to serve again.
func (c *raftCluster) canLoseADisk() bool {
	leader := c.leader()
	return leader != nil && len(leader.n.Status().Quorum.Members) == c.size &&
		!slices.ContainsFunc(c.disks[:c.size], func(d *raftDisk) bool { return !d.joined })
}

// resize adds a node to the peer list, or removes the last, and restarts the others one by one.
func (c *raftCluster) resize() {
	switch {
	case !c.canLoseADisk():
		return
	case c.size == len(c.nodes) || c.size > 3 && c.rand.IntN(2) == 0:
		c.size--
		c.wipe(c.nodes[c.size])
		c.later(time.Second, "remove", c.removeUnlisted)
	default:
		c.size++
	}
	for _, p := range c.listed() {
		p.crash()
		p.start()
		c.run(c.upTo(700 * time.Millisecond))
	}
}
