package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

func (n *testNode) reportWrongAddresses(names ...string) {
	var notice replica.Notice
	notice.WrongAddresses = names
	n.SetNotice(notice)
}

func (c *cluster) wantServing(rank int) {
	c.Helper()
	if !c.nodes[rank].MayServe(c.now) {
		c.Fatalf("n%d does not serve", rank)
	}
}

func TestFailbackWaitsUntilTheAddressWorks(t *testing.T) {
	c := servingCluster(t)
	c.nodes[0].stop()
	c.run(3 * time.Second)
	c.nodes[1].reportWrongAddresses("n0")
	c.nodes[0].start()
	c.run(time.Minute)
	c.wantServing(1)
	c.nodes[1].reportWrongAddresses()
	c.run(time.Second)
	c.wantServing(0)
}

func TestNodeWithAWrongAddressIsTheLastSuccessor(t *testing.T) {
	for want, wrong := range map[int][]string{2: {"n1"}, 1: {"n1", "n2"}} {
		c := servingCluster(t)
		c.nodes[0].reportWrongAddresses(wrong...)
		c.nodes[0].queueInput(replica.SwitchoverRequested{To: replica.Nobody})
		c.run(500 * time.Millisecond)
		c.wantServing(want)
	}
}

// The announcement is lost with the link, and the library gives up before the successor has caught up.
func TestSwitchoverOutlastsAChangeOfLink(t *testing.T) {
	c := servingCluster(t)
	leader, successor := c.nodes[0], c.nodes[1]
	timeout := leader.nodeCfg.FailureTimeout
	c.dropMessage = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && m.GetTo() == successor.id.Member }
	leader.replicateEvent()
	successor.disconnect()
	leader.step(replica.SwitchoverRequested{To: successor.rank})
	leader.transfer.deadline = c.now.Add(2 * timeout) // as for a distant successor
	successor.connect()
	c.run(timeout * 3 / 2)
	c.dropMessage = nil
	c.run(timeout / 2)
	if !successor.MayServe(c.now) || !successor.FailbackSuspended() {
		t.Errorf("the successor serves: %t; it knows that the operator chose it: %t", successor.MayServe(c.now), successor.FailbackSuspended())
	}
}

// announcementsIn runs one step, discards its actions and counts the announcements among them.
func (n *testNode) announcementsIn(in replica.Input) (count int) {
	var act replica.Actions
	n.Step(n.cluster.now, in, &act)
	for _, a := range act.List {
		if send, ok := a.(replica.Send); ok && send.Msg.Kind() == replica.KindActivate {
			count++
		}
	}
	return count
}

func TestIgnoredSwitchoverIsRepeatedOncePerTimeoutUntilItsDeadline(t *testing.T) {
	c := servingCluster(t)
	leader, requests := c.nodes[0], 0
	timeout := leader.nodeCfg.FailureTimeout
	c.dropMessage = func(m *pb.Message) bool {
		if m.GetType() == pb.MsgTimeoutNow {
			requests++
		}
		return m.GetType() == pb.MsgTimeoutNow
	}
	leader.step(replica.SwitchoverRequested{To: 1})
	leader.transfer.deadline = c.now.Add(timeout * 5 / 2) // as for a distant successor
	c.deliverAll()
	if n := leader.announcementsIn(replica.Tick{}); n != 0 {
		t.Errorf("%d more announcements while the library is handing over", n)
	}
	c.run(timeout*5/2 + 10*time.Millisecond)
	c.wantServing(0)
	leader.replicateEvent()
	c.run(2 * timeout)
	if requests != 3 {
		t.Errorf("the successor was told %d times to campaign", requests)
	}
}

// The library ignores such a request, so the leader would repeat it in every step.
func TestSwitchoverIsNotAnnouncedToANodeWithoutAVote(t *testing.T) {
	c := servingCluster(t)
	leader := c.nodes[0]
	c.dropMessage = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && m.GetTo() != c.nodes[1].id.Member }
	c.nodes[2].stop()
	c.nodes[2].stored = Stored{}
	c.nodes[2].start()
	c.run(3 * time.Second)
	if n := leader.announcementsIn(replica.SwitchoverRequested{To: 2}) + leader.announcementsIn(replica.Tick{}); n != 0 || !leader.transfer.requested {
		t.Errorf("%d announcements; %+v", n, leader.transfer)
	}
}

func TestRepeatedFailbackAnnouncementCountsOnce(t *testing.T) {
	c := servingCluster(t)
	n := c.nodes[1]
	announceAfter := func(pause time.Duration, wantFactor time.Duration) {
		t.Helper()
		c.run(pause)
		n.step(replica.Received{Link: n.mesh.Link(0), Data: replica.AppendMessage(nil, &replica.Activate{Why: replica.WhyFailback})})
		want := wantFactor * n.nodeCfg.FailbackDelay
		if !n.mesh.FailbackDue(c.now.Add(-want)) || n.mesh.FailbackDue(c.now.Add(-want+time.Millisecond)) {
			t.Errorf("after a pause of %v the failback delay is not %v", pause, want)
		}
	}
	announceAfter(0, 2)
	announceAfter(n.nodeCfg.FailureTimeout-n.nodeCfg.Heartbeat, 2)
	announceAfter(10*n.nodeCfg.FailureTimeout, 4) // another attempt
}

// The old leader repeats the announcement until it hears of the new term.
func TestFailbackAnnouncementToTheActiveNodeDoesNotCount(t *testing.T) {
	c := servingCluster(t)
	n := c.nodes[0]
	n.step(replica.Received{Link: n.mesh.Link(1), Data: replica.AppendMessage(nil, &replica.Activate{Why: replica.WhyFailback})})
	if !n.mesh.FailbackDue(c.now.Add(-n.nodeCfg.FailbackDelay)) {
		t.Error("the failback delay has grown")
	}
}

// A successor can start to rebuild its table after it was chosen.
func TestFailbackAnnouncementToAJoiningNodeCounts(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	n.start()
	c.nodes[1].start()
	n.step(replica.Received{Link: n.mesh.Link(1), Data: replica.AppendMessage(nil, &replica.Activate{Why: replica.WhyFailback})})
	if role := n.mesh.Status().Role; role != replica.Joining || n.mesh.FailbackDue(c.now.Add(-n.nodeCfg.FailbackDelay)) {
		t.Errorf("the failback delay has not grown; role: %v", role)
	}
}
