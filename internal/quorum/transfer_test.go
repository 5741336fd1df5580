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
