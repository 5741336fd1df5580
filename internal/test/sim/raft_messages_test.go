package sim

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/replica"
)

// The layout of a peer message that carries a Raft message: see quorum/peers.go.
const (
	raftMessageKind        = 2
	raftMessageHeaderBytes = 2 + 3*8
)

// messageChecker checks the rules that show in what a leader sends.
type messageChecker struct {
	changeIndexByTerm map[uint64]uint64 // the latest membership change that each term has proposed
	maxInFlight       uint64            // the most uncommitted entries that a leader had in its own term
	maxEntryBytes     int               // the largest entry that was sent
}

func (c *raftCluster) checkMessage(from *process, msg replica.Message) {
	envelope, ok := msg.(*replica.Envelope)
	if !ok || envelope.Body[1] != raftMessageKind {
		return
	}
	m := new(pb.Message)
	if err := proto.Unmarshal(envelope.Body[raftMessageHeaderBytes:], m); err != nil {
		c.fail("n%d sent an unreadable message: %v", from.rank, err)
	}
	if m.GetType() == pb.MsgSnap {
		conf := m.GetSnapshot().GetMetadata().GetConfState()
		c.expect(slices.Contains(slices.Concat(conf.GetVoters(), conf.GetLearners()), m.GetTo()),
			"n%d sent a snapshot that omits its receiver, which must reject it", from.rank)
	}
	for _, entry := range m.Entries {
		c.messages.maxEntryBytes = max(c.messages.maxEntryBytes, len(entry.Data))
		if entry.GetTerm() == m.GetTerm() {
			c.checkProposal(from, entry, m.GetCommit())
		}
	}
}

// checkProposal checks that a membership change is the only entry in flight.
func (c *raftCluster) checkProposal(from *process, entry *pb.Entry, commit uint64) {
	index, term, mc := entry.GetIndex(), entry.GetTerm(), &c.messages
	if index > commit {
		mc.maxInFlight = max(mc.maxInFlight, index-commit)
	}
	if change := mc.changeIndexByTerm[term]; index > change {
		c.expect(commit >= change, "n%d proposed entry %d before the membership change %d had committed", from.rank, index, change)
	}
	if entry.GetType() == pb.EntryConfChange {
		c.expect(commit >= index-1, "n%d proposed the membership change %d with only %d committed", from.rank, index, commit)
		mc.changeIndexByTerm[term] = max(mc.changeIndexByTerm[term], index)
	}
}
