//go:build linux

package compat

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// Clients keep taking locks throughout, and check that fencing tokens rise.
func TestProcedureRemoveANode(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	runParallel(t, "the active node is dead and comes back", func(t *testing.T) {
		s := startRaftSite(t, 4)
		defer startLoad(t, s.nodes())()
		dead := s.machines[0]
		dead.stop(syscall.SIGKILL)
		s.removeMembers(dead)
		dead.startService()
		s.applyPeerList(s.machines)
		s.expectHealthy()
		s.machines[0].drainQueues(s.locks)
	})
	runParallel(t, "two nodes, and a name is used again", func(t *testing.T) {
		s := startRaftSite(t, 5)
		defer startLoad(t, s.nodes())()
		second, fourth := s.machines[1], s.machines[3]
		second.stopService()
		fourth.stopService()
		s.removeMembers(second, fourth)
		s.applyPeerList(s.machines)
		s.expectHealthy()

		existing := slices.Clone(s.machines)
		s.machines = append(s.machines, second)
		s.applyPeerList(existing)
		second.moveAway(".")
		second.startService()
		s.expectHealthy()
	})
	runParallel(t, "one restart also appends a node", func(t *testing.T) {
		s := startRaftSite(t, 4)
		defer startLoad(t, s.nodes())()
		added, removed := s.addMachine(raftSettings(t)...), s.machines[1]
		removed.stopService()
		s.removeMembers(removed)
		s.applyPeerList(s.machines[:3])
		added.startService()
		s.expectHealthy()
	})
}

// Without the removed entry, the later nodes have other ranks, which both releases accept from each other.
func TestRemovalBesideThePreviousRelease(t *testing.T) {
	withPrevious(t, func(t *testing.T, released version) {
		s := newSite(t, 4, released, raftSettings(t)...)
		for _, m := range s.machines[1:] {
			m.installed = currentVersion
		}
		removed := s.machines[1]
		s.startWithLocks()
		s.awaitVoters()
		removed.stopService()
		s.removeMembers(removed)
		s.applyPeerList(s.machines)
		s.expectHealthy()
		s.expectLocksKept()
	})
}

func startRaftSite(t *testing.T, size int) *site {
	s := newSite(t, size, currentVersion, raftSettings(t)...)
	s.startWithLocks()
	s.awaitVoters()
	return s
}

// removeMembers removes stopped machines from the cluster and from the site.
func (s *site) removeMembers(machines ...*machine) {
	p := readProcedure(s.t, "cluster.md", "### Remove a node", "\n3.")
	p.says("1. Stop the node, unless it is dead", "2. Run", "member remove")
	for _, m := range machines {
		command := p.code("member remove") + " --yes"
		m.runUntil(command, "was removed")
		if output, err := m.shell(command); err == nil || !strings.Contains(output, "no such member") {
			s.t.Errorf("the repeated removal of %s: %v, %s", m.name, err, output)
		}
		s.machines = slices.DeleteFunc(s.machines, func(other *machine) bool { return other == m })
	}
}

// applyPeerList restarts the running machines with the site's list. The first of them is active.
func (s *site) applyPeerList(running []*machine) {
	readProcedure(s.t, "cluster.md", "3. Delete its entry", "\n").says("with a [rolling restart]", "the active node last", "can append new nodes")
	s.setEverywhere(s.peers())
	order := slices.Clone(running)
	slices.Reverse(order)
	rollingRestart(s.t, order)
}

func (s *site) expectHealthy() {
	s.t.Helper()
	s.awaitVoters()
	s.machines[0].runUntil(readProcedure(s.t, "cluster.md", "4. Check that", "\n").code("holdfast status"), "^Healthy")
}
