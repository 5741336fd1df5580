package sim

import (
	"testing"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// growingCluster is a priority-mode cluster whose old nodes may not list the new ones yet.
type growingCluster struct {
	*checker
	oldNodes int          // the number of nodes before the resize
	updated  map[int]bool // the old nodes that start with the full list
}

func (c *growingCluster) configure(p *process, cfg *node.Config) {
	c.checker.configure(p, cfg)
	if p.rank < c.oldNodes && !c.updated[p.rank] {
		cfg.Cluster.Machine.Names = cfg.Cluster.Machine.Names[:c.oldNodes]
	}
}

func (c *growingCluster) afterStep(p *process) {
	if p.up && p.rank >= c.oldNodes && len(c.updated) < c.oldNodes && p.machine.Role() == replica.Active {
		c.fail("n%d is active, although an old node does not list it", p.rank)
	}
}

// A majority of new nodes starts before the old nodes list them. None becomes active, even while
// the old nodes are unreachable. After a rolling restart with the full list, they all join.
func TestUnlistedMajority(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+min(*seedCount, 40); seed++ {
		if s := newSimulation(seed); len(s.world.nodes) >= 5 && !s.world.usesJournal {
			if violation := s.growInWrongOrder(); violation != "" {
				t.Fatalf("seed %d (%d nodes): %s", seed, len(s.world.nodes), violation)
			}
		}
	}
}

func (s *simulation) growInWrongOrder() (violation string) {
	w := s.world
	c := &growingCluster{s.checker, (len(w.nodes) - 1) / 2, map[int]bool{}}
	w.mode = c
	clear(w.clockSkews)
	old, added := w.nodes[:c.oldNodes], w.nodes[c.oldNodes:]
	for _, group := range [][]*process{old, added} {
		for _, p := range group {
			p.start()
		}
		w.run(5 * time.Second)
	}
	for _, a := range old {
		for _, b := range added {
			w.cutPaths[[2]int{a.rank, b.rank}], w.cutPaths[[2]int{b.rank, a.rank}] = true, true
		}
	}
	w.run(5 * time.Second)
	w.healAll()
	for rank := c.oldNodes - 1; rank >= 0; rank-- {
		old[rank].crash()
		c.updated[rank] = true
		old[rank].start()
		w.run(5 * time.Second)
	}
	for _, p := range w.nodes {
		if !p.machine.Synced() || p.machine.IneligibleReason() != "" {
			c.fail("n%d has not joined: %s", p.rank, p.machine.IneligibleReason())
		}
	}
	return c.violation
}
