package membership

import (
	"fmt"
	"strings"
	"testing"
)

// healthyCluster returns the nodes n0, n1, …, of which n0 is active.
func healthyCluster(raft bool, size int) *Cluster {
	c := &Cluster{Raft: raft}
	for i := range size {
		name := fmt.Sprint("n", i)
		c.Nodes = append(c.Nodes, Node{Name: name, Alive: true, Active: i == 0, InSync: true})
		if raft {
			c.Members = append(c.Members, Member{Name: name, Voter: true, Alive: true})
		}
	}
	return c
}

func TestCheckStop(t *testing.T) {
	const raft, priority, oneOfTwo = true, false, "the quorum needs 2 healthy voters, and 1 would remain: "
	unchanged := func(*Cluster) {}
	down := func(c *Cluster) { c.Nodes[2].Alive = false }
	slow := func(c *Cluster) { c.Nodes[2].SlowDisk = true }
	const waitsForN2 = "n2 is not in sync, and would be the only standby: wait until it has caught up"
	lagging := func(c *Cluster) { c.Nodes[2].InSync = false }
	learner := func(c *Cluster) { c.Members[3].Voter = false }
	newDisk := func(c *Cluster) { c.Members[2].Alive = false }
	replacing := func(c *Cluster) { newDisk(c); c.Members = append(c.Members, Member{Name: "n2", Alive: true}) }
	unlisted := func(c *Cluster) { c.Nodes, c.Members[3].Alive = c.Nodes[:3], false }
	refused := func(c *Cluster) { c.Nodes[2] = Node{Name: "n2", Refused: true} }
	cutOff := func(c *Cluster) { c.Nodes[1].CutOff, c.Nodes[2].CutOff = []string{"n2"}, []string{"n1"} }
	wrongAddress := func(c *Cluster) { down(c); c.Nodes[1].Refusing = []string{"n2"} }
	bridged := func(c *Cluster) { // only n1 reaches n2
		c.Nodes[0].CutOff, c.Nodes[2] = []string{"n2"}, Node{Name: "n2", Running: true}
	}
	for _, tt := range []struct {
		name       string
		raft       bool
		size       int
		change     func(*Cluster)
		stop, want string // want is the remaining nodes, or the error
	}{
		{"leader", raft, 3, unchanged, "n0", "n1 n2"},
		{"follower", raft, 3, unchanged, "n1", "n0 n2"},
		{"unknown name", raft, 3, unchanged, "n7", ErrUnknownNode.Error()},
		{"empty name", raft, 3, func(c *Cluster) { c.Members[2].Name = "" }, "", ErrUnknownNode.Error()},
		{"no leader", raft, 3, func(c *Cluster) { c.Nodes[0].Active = false }, "n1", ErrNoActive.Error()},
		{"no quorum", raft, 3, func(c *Cluster) { c.Nodes[0].Active, c.Members[1].Alive, c.Members[2].Alive = false, false, false }, "n1",
			ErrNoActive.Error() + ": there is no quorum: 1 of 3 voters reachable, 1 more needed"},
		{"no node can serve", priority, 2, func(c *Cluster) { c.Nodes[0].Active, c.Nodes[1].Trouble = false, "it can't write its journal" }, "n1",
			ErrNoActive.Error() + ": n1 does not serve while it can't write its journal"},
		{"another is down", raft, 3, down, "n1", oneOfTwo + "n2 is down"},
		{"itself down", raft, 3, down, "n2", "n0 n1"},
		{"one of four down", raft, 4, down, "n1", "the quorum needs 3 healthy voters, and 2 would remain: n2 is down"},
		{"one of five down", raft, 5, down, "n1", "n0 n3 n4"},
		{"out of sync", raft, 3, func(c *Cluster) { c.Nodes[2].InSync = false }, "n1", oneOfTwo + "n2 is not in sync"},
		{"other problem", raft, 3, func(c *Cluster) { c.Nodes[2].Stopping = true }, "n1", oneOfTwo + "n2 is stopping"},
		{"slow disk needed", raft, 3, slow, "n1", oneOfTwo + "n2 has a slow disk"},
		{"slow disk not needed", raft, 5, slow, "n1", "n0 n3 n4"},
		{"own slow disk", raft, 3, slow, "n2", "n0 n1"},
		{"learner", raft, 4, learner, "n3", "n0 n1 n2"},
		{"learner has no vote", raft, 4, func(c *Cluster) { learner(c); down(c) }, "n1", oneOfTwo + "n2 is down; n3 is a learner"},
		{"learner may be promoted", raft, 4, func(c *Cluster) { learner(c); down(c) }, "n3", "the quorum needs 3 healthy voters, and 2 would remain: n2 is down"},
		{"new disk", raft, 3, newDisk, "n1", oneOfTwo + "n2 is not a member"},
		{"during a replacement", raft, 3, replacing, "n1", oneOfTwo + "n2 is a learner"},
		{"the replacement", raft, 3, replacing, "n2", "n0 n1"},
		{"unlisted voter counts", raft, 4, unlisted, "n1", "the quorum needs 3 healthy voters, and 2 would remain: n3 is not in HOLDFAST_PEERS"},
		{"unlisted voter", raft, 4, unlisted, "n3", "n0 n1 n2"},
		{"followers cut off", raft, 3, cutOff, "n0", "the quorum needs 2 healthy voters, and 0 would remain: n1 cannot reach n2; n2 cannot reach n1"},
		{"cut off from the stopped node", raft, 3, cutOff, "n1", "n0 n2"},
		{"one standby is enough", priority, 3, down, "n0", "n1"},
		{"the active node is enough", priority, 3, down, "n1", "n0"},
		{"standalone", priority, 1, unchanged, "n0", "no other node could serve"},
		{"standby out of sync", priority, 2, func(c *Cluster) { c.Nodes[1].InSync = false }, "n0", "no other node could serve: n1 is not in sync"},
		{"only a lagging standby would remain", priority, 3, lagging, "n1", waitsForN2},
		{"the successor would have only that", priority, 3, lagging, "n0", waitsForN2},
		{"the lagging standby", priority, 3, lagging, "n2", "n0 n1"},
		{"another standby is in sync", priority, 4, lagging, "n1", "n0 n3"},
		{"both standbys lag", priority, 3, func(c *Cluster) { lagging(c); c.Nodes[1].InSync = false }, "n1", "n0"},
		{"a failing journal is not awaited", priority, 3, func(c *Cluster) { lagging(c); c.Nodes[2].JournalFailing = true }, "n1", "n0"},
		{"split brain", priority, 3, func(c *Cluster) { c.Nodes[1].Active = true }, "n2", "more than one node is active: n0, n1"},
		{"standbys cut off", priority, 3, cutOff, "n0", "n1 cannot reach n2, so both could become active"},
		{"the only path to a standby", priority, 3, bridged, "n1", "n0 cannot reach n2, so both could become active"},
		{"the standby beyond that path", priority, 3, bridged, "n2", "n0 n1"},
		{"another is refused", priority, 3, refused, "n0", "n2 is refused by another node: fix or stop it first"},
		{"only a standby is refused", priority, 3, wrongAddress, "n0", "n1 and n2 refuse each other: fix that first"},
		{"that standby", priority, 3, wrongAddress, "n1", "n0"},
		{"own failing journal", priority, 2, func(c *Cluster) { c.Nodes[0].JournalFailing = true }, "n0", "n1"},
		{"itself refused", priority, 3, refused, "n2", "n0 n1"},
	} {
		c := healthyCluster(tt.raft, tt.size)
		tt.change(c)
		remaining, err := c.CheckStop(tt.stop)
		got := strings.Join(remaining, " ")
		if err != nil {
			got += err.Error()
		}
		if got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
