package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/goldentest"
	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/internal/base/membership"
)

func TestStatusOutput(t *testing.T) {
	addresses := func(n int) membership.Addresses {
		return membership.Addresses{Native: fmt.Sprintf("10.0.0.%d:7620", n), HTTP: []string{fmt.Sprintf("http://10.0.0.%d:7621", n)}}
	}
	nodes := []membership.Peer{
		{Rank: 0, Name: "n1", Addresses: addresses(1), Epoch: 484182754093040, Seq: 12},
		{Rank: 1, Name: "n2", Self: true, Alive: true, Role: "active", Synced: true, Addresses: addresses(2), Epoch: 484183098613328, Seq: 345, Since: new(time.Now().Add(-90 * time.Minute)), Reason: "failover"},
		{Rank: 2, Name: "n3", Alive: true, Role: "joining", Addresses: addresses(3), Epoch: 484183098613328, Seq: 300, Lag: 0.25},
	}
	best := &httpapi.NodeView{Name: "n2", Role: "active", View: membership.View{Nodes: nodes}}
	s := &ClusterStatus{Active: "n2", FailbackSuspended: true, activeLoad: &activeLoad{Held: 1200, Waiters: 1}}
	s.Version = &membership.ClusterVersion{Latest: 1, HeldBackBy: []membership.Holdout{{Name: "n1", Reason: "is not connected"}}}
	for _, n := range nodes {
		s.Nodes = append(s.Nodes, NodeStatus{Peer: n})
	}
	s.findProblems(&httpapi.Survey{Best: best})
	var out strings.Builder
	if err := writeStatus(cli.NewApp("test", nil, &out, &out), s); err != nil {
		t.Fatal(err)
	}
	goldentest.Check(t, "../../testdata/output/status.txt", out.String())
}

func TestRaftStatus(t *testing.T) {
	s := ClusterStatus{
		Raft:  &membership.Raft{Term: 7, Voters: 2, Reachable: 1, Members: []membership.Member{{Name: "n1", Voter: true}, {Name: "n2"}, {Name: "n3", Voter: true}}},
		Nodes: []NodeStatus{{Name: "n1"}, {Name: "n2"}},
	}
	if got := describeRaft(s.Raft); got != "Raft mode, term 7: 1 of 2 voters reachable, quorum 2; members: n1, n2 (learner), n3" {
		t.Error(got)
	}
	if got := s.unlistedMembers(); !slices.Equal(got, []string{"n3"}) {
		t.Errorf("unlisted: %v", got)
	}
}
