package main

import (
	"slices"
	"testing"

	"holdfast/internal/httpapi"
)

func TestRaftStatus(t *testing.T) {
	s := clusterStatus{
		Raft:  &httpapi.Raft{Term: 7, Voters: 2, Reachable: 1, Members: []httpapi.RaftMember{{Name: "n1", Voter: true}, {Name: "n2"}, {Name: "n3", Voter: true}}},
		Nodes: []nodeStatus{{Member: httpapi.Member{Name: "n1"}}, {Member: httpapi.Member{Name: "n2"}}},
	}
	if got := describeRaft(s.Raft); got != "Raft mode, term 7: 1 of 2 voters reachable, quorum 2; members: n1, n2 (learner), n3" {
		t.Error(got)
	}
	if got := s.unlistedMembers(); !slices.Equal(got, []string{"n3"}) {
		t.Errorf("unlisted: %v", got)
	}
}
