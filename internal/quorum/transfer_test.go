package quorum

import (
	"testing"
	"time"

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
