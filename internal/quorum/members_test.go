package quorum

import (
	"strings"
	"testing"
	"time"
)

// replaceLastNode gives the name of the last node to a new machine, and returns the old one, which is stopped.
func replaceLastNode(c *cluster) (old *testNode) {
	old = c.nodes[2]
	old.stop()
	c.replaced = append(c.replaced, old)
	c.nodes[2] = &testNode{cluster: c, rank: old.rank}
	c.nodes[2].start()
	return old
}

func (c *cluster) countsAsVoter(n *testNode) bool {
	return c.nodes[0].members.isVoter(n.id.Member) && c.nodes[1].members.isVoter(n.id.Member)
}

// The leader dies before its next heartbeat.
func TestFollowersLearnOfAPromotionAtOnce(t *testing.T) {
	c := servingCluster(t)
	leader := c.nodes[0]
	replaceLastNode(c)
	for !leader.members.isVoter(c.nodes[2].id.Member) {
		if c.now > ClockStart.Add(time.Minute) {
			t.Fatal("the new node is not promoted")
		}
		c.run(10 * time.Millisecond)
	}
	leader.stop()
	c.run(5 * time.Second)
	if !c.nodes[1].MayServe(c.now) && !c.nodes[2].MayServe(c.now) {
		t.Errorf("neither of the other two serves: %+v", c.nodes[1].Quorum())
	}
}

func TestReplacedMachineYieldsTheNameToItsSuccessor(t *testing.T) {
	for name, leaderIsDown := range map[string]bool{"with a leader": false, "without a quorum": true} {
		t.Run(name, func(t *testing.T) {
			c := servingCluster(t)
			old := replaceLastNode(c)
			voter := c.nodes[2]
			c.run(5 * time.Second)
			if !c.countsAsVoter(voter) {
				t.Fatal("the new machine is no voter")
			}
			if leaderIsDown {
				c.nodes[0].stop()
			}
			voter.stop()
			old.start()
			c.run(3 * time.Second)
			voter.start()
			c.run(5 * time.Second)
			if voter.Engine == nil {
				t.Fatalf("the voter has exited: %s", voter.exitAction.Why)
			}
			if !voter.Synced() {
				t.Errorf("the voter has not joined: %+v", voter.Quorum())
			}
			old.stop()
			old.start()
			c.run(3 * time.Second)
			if voter.Engine == nil || old.Engine != nil {
				t.Errorf("after a restart of the old machine, the voter runs: %v, and the old one: %v", voter.Engine != nil, old.Engine != nil)
			}
		})
	}
}

// A second process takes the name neither from a member nor from a node that is about to become one.
func TestLiveNodeKeepsItsName(t *testing.T) {
	for name, isJoining := range map[string]bool{"a voter": false, "a new machine": true} {
		t.Run(name, func(t *testing.T) {
			c := servingCluster(t)
			second := &testNode{cluster: c, rank: 2}
			c.replaced = append(c.replaced, second)
			if isJoining {
				c.nodes[0].stop() // so that nobody can admit it
				second = replaceLastNode(c)
				c.run(3 * time.Second)
			}
			second.start()
			c.run(3 * time.Second)
			if c.nodes[2].Engine == nil || !strings.Contains(second.exitAction.Why, "give each node its own name") {
				t.Errorf("the first process exited with %q, and the second with %q", c.nodes[2].exitAction.Why, second.exitAction.Why)
			}
		})
	}
}
