package ui

import (
	"testing"

	"holdfast/internal/node"
)

func TestModeTile(t *testing.T) {
	for want, got := range map[string]tile{
		"raft: term 4 · 2 of 5 voters · quorum 3": modeTile(&node.Quorum{Term: 4, Voters: 5, Live: 2}, "async"),
		"raft: not a member yet":                  modeTile(new(node.Quorum), "async"),
		"priority: ack replication":               modeTile(nil, "ack"),
		"single: no replication":                  modeTile(nil, ""),
	} {
		if got.Value+": "+got.Note != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}
