package membership

import (
	"fmt"
	"testing"
)

func TestHealth(t *testing.T) {
	down := func(c *Cluster, i int) {
		if c.Nodes[i] = (Node{Name: c.Nodes[i].Name}); c.Raft {
			c.Members[i].Alive = false
		}
	}
	noActive := func(c *Cluster) { c.Nodes[0].Active, c.ReportedActive = false, "" }
	for _, tt := range []struct {
		raft   bool
		change func(*Cluster)
		want   string
	}{
		{true, func(*Cluster) {}, ""},
		{false, func(c *Cluster) { c.Nodes[1].Stopping = true }, ""},
		{true, func(c *Cluster) { down(c, 2) },
			"Degraded: voter n2 is down or cut off from n0; 2 of 3 voters are left, so one more failure stops the service."},
		{false, func(c *Cluster) { down(c, 2) },
			"Degraded: n2 is down or cut off from n0; a node that is only cut off may be active too (split brain)."},
		{false, func(c *Cluster) { down(c, 1); down(c, 2) },
			"Possible split brain: n0 is active without a majority, and if the unreachable nodes are running, one of them is active too; n1 and n2 are down or cut off from n0."},
		{true, func(c *Cluster) { down(c, 1); down(c, 2) }, // before the leader steps down
			"No service: there is no quorum: 1 of 3 voters reachable, 1 more needed; voters n1 and n2 are down or cut off from n0."},
		{true, func(c *Cluster) { noActive(c); c.Nodes[1].InSync = false }, "No service: no node is active, so no lock is granted."},
		{true, func(c *Cluster) { noActive(c); c.Members, c.Nodes[0].Trouble = nil, "it waits for n1" }, "No service: n0 does not serve while it waits for n1."},
		{true, func(c *Cluster) { c.Members[1].Voter, c.Nodes[2].SlowDisk = false, true }, "Degraded: n2 has a slow disk; n1 is a learner."},
		{false, func(c *Cluster) { c.Nodes[0].JournalFailing, c.Nodes[2].JournalFailing = true, true }, "Degraded: n0 and n2 can't write their journals."},
		{false, func(c *Cluster) {
			noActive(c)
			c.Nodes[0].JournalFailing, c.Nodes[0].Trouble = true, "it can't write its journal"
		}, "No service: n0 does not serve while it can't write its journal."},
		{true, func(c *Cluster) { down(c, 2); c.Nodes[1].CutOff = []string{"n2"} },
			"Degraded: voter n2 is down or cut off from n0; 2 of 3 voters are left, so one more failure stops the service."},
		{true, func(c *Cluster) { c.Members = append(c.Members, Member{Name: "old"}) }, "Degraded: old is a Raft member but not in HOLDFAST_PEERS."},
		{false, func(c *Cluster) { down(c, 1); c.Nodes[1].Active = true },
			"Split brain: n0 and n1 are active at the same time, so two clients can hold one lock; n1 is running, but cut off from n0."},
		{false, func(c *Cluster) { down(c, 1); c.Nodes[1].Refused, c.Nodes[0].Trouble = true, "n1 may serve as well" },
			"Possible split brain: n0 is active, but n1 may serve as well."},
		{true, func(c *Cluster) { c.Nodes[1].Alive, c.Nodes[1].Refused = false, true }, "Degraded: voter n1 is refused by n0, or refuses it."},
		{false, func(c *Cluster) { down(c, 1); c.Nodes = c.Nodes[:2] },
			"Possible split brain: n0 is active without a majority, and if the unreachable nodes are running, one of them is active too; n1 is down or cut off from n0."},
		{false, func(c *Cluster) { down(c, 1); c.Nodes = c.Nodes[:2]; c.Nodes[1].Stopped = true }, "Degraded: n1 was shut down; a node that runs again but is cut off may be active too (split brain)."},
		{false, func(c *Cluster) { down(c, 1); c.Nodes[1].Stopped, c.Nodes[1].Running = true, true }, "Degraded: n1 is running, but cut off from n0."},
	} {
		c := &Cluster{Raft: tt.raft, Observer: "n0", ReportedActive: "n0"}
		for i := range 3 {
			name := fmt.Sprint("n", i)
			if c.Nodes = append(c.Nodes, Node{Name: name, Alive: true, Active: i == 0, InSync: true}); tt.raft {
				c.Members = append(c.Members, Member{Name: name, Voter: true, Alive: true})
			}
		}
		tt.change(c)
		if got := c.Health().String(); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
}
