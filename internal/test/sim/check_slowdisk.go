package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/internal/locks"
)

const (
	// leaveTime is how long a cluster may take to get a slow disk out of the way.
	leaveTime = 5 * time.Second

	// quickResponse is less than one write to any slow disk takes.
	quickResponse = 250 * time.Millisecond
)

// expectQuickService checks invariant 10 once a disk has turned slow. A disk that was slow before may
// still count as slow, so the time starts when two other nodes are in sync and report a sound disk.
func (s *simulation) expectQuickService() {
	w := s.world
	for waited := time.Duration(0); s.countSoundNodes() < 2; waited += timerInterval {
		if waited > 15*time.Second { // there are too few nodes, or one is down
			return
		}
		w.run(timerInterval)
	}
	w.run(leaveTime)
	for range 10 {
		if !s.servesQuicklyWithin(3) { // a failback may come in between
			s.checker.fail("one slow disk stalls the cluster: three requests in a row took more than %v", quickResponse)
		}
	}
}

// countSoundNodes counts the nodes that are in sync, and whose disk is not slow nor counts as slow.
func (s *simulation) countSoundNodes() int {
	return len(slices.DeleteFunc(slices.Clone(s.world.nodes), func(p *process) bool {
		return !p.up || !p.inSync || s.world.diskDelays[p.rank] > 0 || p.node.Members()[p.rank].Disk == "slow"
	}))
}

func (s *simulation) servesQuicklyWithin(requests int) bool {
	for range requests {
		reply := s.submitProbe(s.activeOrRandom())
		s.world.run(quickResponse)
		if reply.last.Code == locks.Granted {
			return true
		}
	}
	return false
}

// submitProbe asks p for a free key, with a short lease.
func (s *simulation) submitProbe(p *process) *replySink {
	s.lastRef++
	return s.world.submit(p, locks.Command{Op: locks.OpAcquire, Key: fmt.Appendf(nil, "probe/%d", s.lastRef), Lease: time.Second})
}
