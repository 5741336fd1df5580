package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/quorum"
	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

// peerListChange removes members of a cluster of five, and then restarts the others with a new list.
type peerListChange struct {
	removed []int
	list    []int // a node that is new or was removed starts with an empty disk
}

var peerListChanges = []peerListChange{
	{removed: []int{0}, list: []int{1, 2, 3, 4}},
	{removed: []int{2}, list: []int{0, 1, 3, 4}},
	{removed: []int{0, 1}, list: []int{2, 3, 4}},
	{removed: []int{3, 1}, list: []int{0, 2, 4}},
	{removed: []int{0, 2}, list: []int{1, 3, 4, 5}},
	{removed: []int{1}, list: []int{0, 2, 3, 4, 1}},
	{removed: []int{0}, list: []int{1, 2, 3, 4, 5, 0}},
}

// TestRaftPeerListChanges runs each change under load. While the lists differ, two nodes can have one
// rank, and so issue fencing tokens with the same low bits.
func TestRaftPeerListChanges(t *testing.T) {
	harness.Slow(t)
	for seed := range max(*raftSeeds/5, uint64(len(peerListChanges))) {
		change := peerListChanges[seed%uint64(len(peerListChanges))]
		c := newRaftCluster(seed+1, 5)
		c.enableTrace()
		if c.changePeerList(change); c.checker.violation != "" {
			t.Fatalf("seed %d (%+v): %s\n%s", seed+1, change, c.checker.violation, strings.Join(c.trace, "\n"))
		}
	}
}

func (c *raftCluster) changePeerList(change peerListChange) {
	c.keyUsages = raftKeyUsages[:]
	c.awaitHealthy()
	c.startClients()
	remaining := slices.Clone(c.listedNodes())
	for _, i := range change.removed {
		remaining = slices.DeleteFunc(remaining, func(p *process) bool { return p.rank == i })
		c.nodes[i].crash()
	}
	for _, i := range change.removed {
		c.removeMember(c.nodes[i])
	}
	for _, i := range change.removed {
		if slices.Contains(change.list, i) {
			c.wipeDisk(c.nodes[i])
		} else if c.rand.IntN(2) == 0 {
			c.nodes[i].start() // with its old log and list
		}
	}
	c.setPeerList(change.list...)
	c.rand.Shuffle(len(remaining), func(i, j int) { remaining[i], remaining[j] = remaining[j], remaining[i] })
	for _, p := range remaining {
		p.crash()
		p.start()
		c.awaitAgreement(remaining)
		c.isolate(cmp.Or(c.leader(), p))
		c.run(c.randomDuration(3 * time.Second))
		c.healAll()
		c.awaitAgreement(remaining)
	}
	c.faultsEnded = true
	c.healAndRecover()
	c.checkHistories()
	c.waitFor(2*time.Minute, "failback to the first node", func() bool { return c.leader() == c.editedList[0] })
}

// setPeerList sets the list for the nodes that start from now on.
func (c *raftCluster) setPeerList(nodes ...int) {
	c.editedList, c.size = nil, len(nodes)
	for _, i := range nodes {
		c.editedList = append(c.editedList, c.nodes[i])
	}
}

func (c *raftCluster) removeMember(p *process) {
	name := c.cfg.Names[p.rank]
	c.waitFor(20*time.Second, "the removal of "+name, func() bool {
		leader := c.leader()
		if leader == nil {
			return false
		}
		leader.runRequest(func() { _ = leader.node.BeginRemoveMember(name) }) // it is repeated until it succeeds
		return !slices.ContainsFunc(leader.node.Status().Quorum.Members, func(m replica.Member) bool { return m.Name == name })
	})
}

// awaitAgreement waits until the nodes are in sync with one leader, and know that they all reach each
// other.
func (c *raftCluster) awaitAgreement(nodes []*process) {
	c.waitFor(20*time.Second, "the nodes to agree", func() bool {
		return !slices.ContainsFunc(nodes, func(p *process) bool { return !c.seesAllInSync(p, nodes) })
	})
}

func (c *raftCluster) seesAllInSync(p *process, nodes []*process) bool {
	isAmongNodes := func(name string) bool { return slices.Contains(nodes, c.nodes[slices.Index(c.cfg.Names, name)]) }
	for _, m := range p.node.Members() {
		if isAmongNodes(m.Name) && (!m.Alive || !m.Synced || slices.ContainsFunc(m.CutOff, isAmongNodes)) {
			return false
		}
	}
	leader := c.leader()
	return leader != nil && p.node.Active().Name == c.cfg.Names[leader.rank]
}

func TestRaftPeerListsThatDiffer(t *testing.T) {
	for name, play := range map[string]func(*raftCluster){
		"a node that cannot reach the leader learns its name from a peer": func(c *raftCluster) {
			c.cfg.Preempt = false
			c.awaitHealthy()
			c.nodes[0].crash()
			c.removeMember(c.nodes[0])
			c.setPeerList(1, 2, 3)
			p := c.nodes[3]
			p.crash()
			leader := c.awaitNewLeader(c.nodes[0], 5*time.Second)
			c.setCut(leader.rank, p.rank, true)
			p.start()
			want := c.cfg.Names[leader.rank]
			c.waitFor(3*time.Second, fmt.Sprintf("n3 to redirect to %s", want), func() bool { return p.node.Active().Name == want })
		},
		"two nodes that disagree on their own order refuse each other": func(c *raftCluster) {
			c.awaitHealthy()
			c.setPeerList(0, 1, 3, 2)
			c.nodes[3].crash()
			c.nodes[3].start()
			c.run(3 * time.Second)
			seen := c.nodes[2].node.Members()[3]
			c.expect(!seen.Alive && strings.Contains(seen.Refused, "other order"), "n2 does not refuse n3: %+v", seen)
		},
		"a node that is first only in its own list founds no cluster": func(c *raftCluster) {
			c.nodes[2].start()
			c.nodes[3].start()
			c.setPeerList(1, 2, 3)
			c.nodes[1].start()
			c.run(5 * time.Second)
			c.expectProblem(c.nodes[1], "lists n0 first")
			c.expect(c.disks[1].stored.Snapshot == nil, "n1 has founded a cluster, although its peers list n0 first")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRaftCluster(1, quorum.MinVoters+1)
			c.enableTrace()
			if play(c); c.checker.violation != "" {
				t.Fatalf("seed 1 (%s): %s\n%s", name, c.checker.violation, strings.Join(c.trace, "\n"))
			}
		})
	}
}
