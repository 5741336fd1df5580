package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// cutOffLeader returns the active node of a new cluster, after it has had no links for d.
func cutOffLeader(t *testing.T, d time.Duration, paused ...int) (*cluster, *testNode) {
	c := servingCluster(t)
	leader := c.nodes[0]
	leader.disconnect()
	for _, rank := range paused {
		c.nodes[rank].paused = true
	}
	c.run(d)
	for _, n := range c.nodes {
		n.paused = false
	}
	c.run(10 * time.Millisecond)
	leader.activations = 0
	return c, leader
}

// The links are back before the leader hears of the new term. An activation would count as a failover.
func TestDeposedLeaderDoesNotActivate(t *testing.T) {
	c, old := cutOffLeader(t, 3*time.Second, 0)
	if old.MayServe(c.now) || !old.isLeader() || !c.nodes[1].MayServe(c.now) {
		t.Fatal("the first node is not a deposed leader that is unaware of it")
	}
	old.connect()
	c.run(time.Second)
	if old.activations > 0 || !old.Synced() {
		t.Errorf("%d activations; in sync: %t", old.activations, old.Synced())
	}
}

// A stalled leader ignores Raft, so it has not heard of the new term when its disk is back.
func TestLeaderDeposedDuringAStallDoesNotActivate(t *testing.T) {
	c := servingCluster(t)
	old := c.nodes[0]
	old.slowDisk, old.activations = true, 0
	old.replicateEvent()
	c.run(2 * old.nodeCfg.FailureTimeout)
	if !old.isLeader() || !c.nodes[1].MayServe(c.now) {
		t.Fatal("the first node is not a deposed leader that is unaware of it")
	}
	old.sync()
	c.run(3 * time.Second)
	if old.activations > 0 || !old.Synced() {
		t.Errorf("%d activations; in sync: %t", old.activations, old.Synced())
	}
}

// The new entry has to wait for the change, which a majority had acknowledged before the stall.
func TestLeaderDeposedDuringAMembershipChangeDoesNotActivate(t *testing.T) {
	c := servingCluster(t)
	fresh := c.addNode()
	for _, n := range c.nodes[:3] {
		n.stop()
	}
	for _, n := range c.nodes[:3] {
		n.start()
	}
	c.run(10 * time.Second)
	old := c.nodes[0]
	old.slowDisk, old.activations = true, 0
	fresh.start()
	c.run(300 * time.Millisecond)
	fresh.stop()
	if old.epoch.pipeline.changeIndex <= old.commitIndex {
		t.Fatal("no membership change is in flight")
	}
	c.run(2*old.nodeCfg.FailureTimeout - 300*time.Millisecond)
	if !old.isLeader() || !c.nodes[1].MayServe(c.now) {
		t.Fatal("the first node is not a deposed leader that is unaware of it")
	}
	old.sync()
	c.run(3 * time.Second)
	if old.activations > 0 || !old.Synced() {
		t.Errorf("%d activations; in sync: %t", old.activations, old.Synced())
	}
}

func TestLeaderServesAgainIfNobodyReplacedIt(t *testing.T) {
	c, leader := cutOffLeader(t, 3*time.Second, 0, 1, 2)
	term := leader.hardState.GetTerm()
	if leader.MayServe(c.now) || !leader.isLeader() {
		t.Fatal("the first node is not a leader without a majority")
	}
	leader.connect()
	c.run(3 * leader.nodeCfg.Heartbeat)
	if !leader.MayServe(c.now) || leader.hardState.GetTerm() != term {
		t.Errorf("term %d, was %d: %s", leader.hardState.GetTerm(), term, leader.IneligibleReason())
	}
}

// The end of the epoch also ends the switchover, which had kept a new node waiting. A restart takes
// all entries before a membership change for committed.
func TestMembershipChangeWaitsForTheEntryThatEndsAnEpoch(t *testing.T) {
	c := servingCluster(t)
	leader, successor := c.nodes[0], c.nodes[1]
	successor.disconnect()
	c.run(leader.nodeCfg.FailureTimeout / 2)
	leader.step(replica.SwitchoverRequested{To: successor.rank})
	replaceLastNode(c)
	if !leader.transfer.inProgress() {
		t.Fatal("no switchover is in progress")
	}
	c.run(leader.nodeCfg.FailureTimeout)
	if leader.epoch.active {
		t.Fatal("the epoch has not ended")
	}
	if assumed, committed := leader.stored.commitIndex(), leader.hardState.GetCommit(); assumed > committed {
		t.Errorf("a restart would take entry %d for committed, but the last committed one is %d", assumed, committed)
	}
}

func TestNoEntryFollowsAMembershipChangeWhenAnEpochEnds(t *testing.T) {
	c := servingCluster(t)
	leader := c.nodes[0]
	c.dropMessage = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp }
	replaceLastNode(c)
	c.run(leader.nodeCfg.FailureTimeout / 2)
	change := leader.epoch.pipeline.changeIndex
	if change <= leader.commitIndex {
		t.Fatal("no membership change is in flight")
	}
	leader.disconnect()
	c.run(2 * leader.nodeCfg.FailureTimeout)
	if leader.epoch.active || leader.lastIndex() != change {
		t.Errorf("active: %t; the log ends at %d, and the change is %d", leader.epoch.active, leader.lastIndex(), change)
	}
}

// An append would restart the followers' timers, and so delay the election.
func TestStalledLeaderStaysSilentWhenItsDiskIsBack(t *testing.T) {
	c := servingCluster(t)
	old := c.nodes[0]
	old.slowDisk = true
	old.replicateEvent()
	c.run(old.nodeCfg.FailureTimeout)
	if old.epoch.active || !old.isLeader() {
		t.Fatal("the first node is not a leader whose epoch has ended")
	}
	c.dropMessage = func(m *pb.Message) bool {
		if m.GetFrom() == old.id.Member {
			t.Errorf("the stalled leader has sent %v", m.GetType())
		}
		return false
	}
	old.sync()
	c.run(old.nodeCfg.FailureTimeout)
	if !c.nodes[1].MayServe(c.now) {
		t.Errorf("the second node has not taken over: %s", c.nodes[1].IneligibleReason())
	}
}

// A successor has replaced its uncommitted entries, so its log is shorter than when its epoch ended.
func TestReelectedLeaderDoesNotRefillItsLog(t *testing.T) {
	c := servingCluster(t)
	old, successor := c.nodes[0], c.nodes[1]
	old.disconnect()
	for range 10 {
		old.epoch.pipeline.shortestCommit = time.Second // opens the window
		old.Barrier()
		old.step(replica.Tick{})
	}
	c.run(3 * time.Second)
	old.connect()
	c.run(time.Second)
	before := old.lastIndex()
	if before+2 >= old.epoch.endIndex {
		t.Fatalf("the log ends at %d, and the epoch ended at %d", before, old.epoch.endIndex)
	}
	successor.step(replica.SwitchoverRequested{To: old.rank})
	c.run(time.Second)
	if added := old.lastIndex() - before; !old.MayServe(c.now) || added != 2 { // the first of the term and of the epoch
		t.Errorf("%d new entries; active: %t", added, old.MayServe(c.now))
	}
}
