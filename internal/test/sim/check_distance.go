package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// distantRun checks invariant 12, in both modes. It takes a cluster of distant nodes through one event
// at a time, each of which the cluster has to survive with its defaults.
type distantRun struct {
	*world
	rand  *rand.Rand
	nodes []*process // those in the peer list
}

// plannedEvents lose nothing in any mode. The others need acknowledged replication.
var (
	plannedEvents = []string{"idle", "burst", "switchover", "switchover", "upgrade", "upgrade", "reset", "hasty upgrade"}
	distantEvents = append([]string{"crash", "crash", "pause", "pause"}, plannedEvents...)
)

// play lets the cluster settle, runs one event, and lets it settle again.
func (d *distantRun) play(event string) {
	d.awaitSettled()
	active := d.activeNode()
	if d.checker.violation != "" {
		return
	}
	d.log("event: %s, while n%d is active", event, active.rank)
	other := d.nodes[(active.rank+1+d.rand.IntN(len(d.nodes)-1))%len(d.nodes)]
	switch event {
	case "idle":
		d.expectUndisturbed(active)
	case "burst":
		d.submitBacklog(active, 100, d.timeouts(2))
		d.expectUndisturbed(active)
	case "switchover":
		active.runRequest(func() { active.node.Switchover(d.cfg.Names[other.rank]) })
		d.expectSuccessor(active, replica.WhyOperator)
	case "upgrade":
		d.upgrade(active)
	case "hasty upgrade":
		d.upgradeBeforeLinked(active, other)
	case "reset":
		for _, l := range slices.Clone(other.peerConns) {
			l.reset()
		}
		d.run(d.timeouts(1) + d.relinkTime())
	case "crash":
		active.crash()
		d.expectSuccessor(active, replica.WhyFailover)
		active.start()
	case "pause":
		d.pause(active)
	}
	d.awaitSettled()
}

func (d *distantRun) upgrade(active *process) {
	active.release.upgradeOdds = 1
	active.beginShutdown()
	d.expectSuccessor(active, replica.WhyStop)
	d.await(5, "the end of the shutdown", func() bool { return !active.up })
	active.startIfDown()
}

// upgradeBeforeLinked stops the active node as soon as a standby has been restarted.
func (d *distantRun) upgradeBeforeLinked(active, standby *process) {
	standby.beginShutdown()
	d.await(5, "the end of the shutdown", func() bool { return !standby.up })
	d.run(d.timeouts(1))
	standby.startIfDown()
	if active.machine != nil { // in Raft mode, a leader of three nodes would leave no majority
		d.upgrade(active)
	}
}

func (d *distantRun) pause(active *process) {
	if active.machine != nil {
		active.pause()
	}
	active.paused = true
	d.run(time.Duration(d.rand.Int64N(int64(d.timeouts(4)))))
	active.resume()
	d.run(d.timeouts(1))
}

// expectUndisturbed checks that the active node keeps its epoch and keeps serving.
func (d *distantRun) expectUndisturbed(active *process) {
	_, before := active.node.RoleAndEpoch()
	for range 4 {
		d.expectGrant(active)
		d.run(d.timeouts(1) / 4)
	}
	if _, after := active.node.RoleAndEpoch(); after != before {
		d.checker.fail("nothing has failed, but epoch %d has ended", before)
	}
}

// expectSuccessor checks that another node takes over, and why. A failback may follow at once.
func (d *distantRun) expectSuccessor(old *process, why replica.Why) {
	d.await(6, "a successor", func() bool { return d.activeNode() != nil && d.activeNode() != old })
	next := d.activeNode()
	if next == nil {
		return
	}
	if got := next.node.Status().Reason; got != why.String() && (got != replica.WhyFailback.String() || why == replica.WhyOperator) {
		d.checker.fail("n%d is active for the reason %q, want %q", next.rank, got, why)
	}
}

func (d *distantRun) expectGrant(p *process) {
	reply := d.submit(p, locks.Command{Op: locks.OpAcquire, Key: fmt.Appendf(nil, "probe/%d", d.now), Lease: d.timeouts(2)})
	d.await(3, "a grant of a free key", func() bool { return reply.last.Code == locks.Granted })
}

// awaitSettled waits until all nodes are in sync with an active node that no failback will replace.
func (d *distantRun) awaitSettled() {
	d.await(40, "a healthy cluster", func() bool {
		active := d.activeNode()
		if active == nil || (active.rank != 0 && !active.node.Active().FailbackSuspended) || (active.machine != nil && active.machine.Frozen()) {
			return false
		}
		return !slices.ContainsFunc(d.nodes, func(p *process) bool {
			return !p.up || slices.ContainsFunc(p.node.Members(), func(m node.Member) bool { return !m.Alive || !m.Synced })
		})
	})
}

// activeNode returns the active node, or nil unless there is exactly one.
func (d *distantRun) activeNode() (active *process) {
	for _, p := range d.nodes {
		if p.up && p.node.Active().Here {
			if active != nil {
				return nil
			}
			active = p
		}
	}
	return active
}

func (d *distantRun) timeouts(n int) time.Duration { return time.Duration(n) * d.cfg.FailureTimeout }

// await fails the run unless done becomes true within that many failure-detection timeouts.
func (d *distantRun) await(timeouts int, what string, done func() bool) {
	for end := d.now + d.timeouts(timeouts); d.checker.violation == "" && !done(); d.run(d.cfg.Heartbeat) {
		if d.now >= end {
			d.checker.fail("waited %v for %s", d.timeouts(timeouts), what)
		}
	}
}

// checkOnlyOneServes checks that no other node would decide a request while p would.
func (c *checker) checkOnlyOneServes(p *process) {
	serves := func(p *process) bool { return p.up && !p.paused && p.machine.MayServe(replica.Time(p.now())) }
	if !serves(p) {
		return
	}
	for _, o := range c.world.nodes {
		if o != p && serves(o) {
			c.fail("split brain: n%d and n%d both serve, although no link is cut", p.rank, o.rank)
		}
	}
}
