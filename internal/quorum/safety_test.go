package quorum

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// scriptedElection is an election in which the test sends the candidates' messages.
type scriptedElection struct {
	voter, candidateA, candidateB *testNode
	term                          uint64
	votes                         []uint64 // the members to which the voter has sent a vote
}

func newScriptedElection(t *testing.T) *scriptedElection {
	c := servingCluster(t)
	e := &scriptedElection{candidateA: c.nodes[0], candidateB: c.nodes[1], voter: c.nodes[2], term: c.nodes[2].Quorum().Term + 1}
	c.dropMessage = func(m *pb.Message) bool {
		if m.GetType() == pb.MsgVoteResp && !m.GetReject() {
			e.votes = append(e.votes, m.GetTo())
		}
		return true
	}
	c.run(3 * time.Second) // the voter gives up on its leader
	return e
}

// requestVote requests a vote for a candidate whose log lacks the given number of entries.
func (e *scriptedElection) requestVote(candidate *testNode, lacks uint64) {
	last := e.voter.stored.Entries[len(e.voter.stored.Entries)-1]
	candidate.sendRaftMessage(e.voter, &pb.Message{Type: new(pb.MsgVote), Term: &e.term, LogTerm: last.Term, Index: new(last.GetIndex() - lacks)})
}

func TestVoteLeavesOnlyAfterFsync(t *testing.T) {
	for name, c := range map[string]struct {
		termIsStored bool
		requests     int
	}{
		"in a new term":                    {requests: 1},
		"in a term that is already stored": {termIsStored: true, requests: 1},
		"asked again during the write":     {requests: 2},
	} {
		t.Run(name, func(t *testing.T) {
			e := newScriptedElection(t)
			if c.termIsStored {
				e.requestVote(e.candidateB, 1) // refused, but stores the term
			}
			e.voter.slowDisk = true
			for range c.requests {
				e.requestVote(e.candidateA, 0)
			}
			if len(e.votes) > 0 {
				t.Fatal("the vote left before it was on the disk")
			}
			e.voter.sync()
			e.voter.cluster.deliverAll()
			if state := e.voter.stored.State; len(e.votes) == 0 || state.GetTerm() != e.term || state.GetVote() != e.candidateA.id.Member {
				t.Errorf("after the fsync: voted for %v, stored %v", e.votes, state)
			}
		})
	}
}

func TestRestartedNodeVotesOncePerTerm(t *testing.T) {
	e := newScriptedElection(t)
	e.requestVote(e.candidateA, 0)
	e.voter.stop()
	e.voter.start()
	e.requestVote(e.candidateB, 0)
	e.requestVote(e.candidateA, 0)
	if want := []uint64{e.candidateA.id.Member, e.candidateA.id.Member}; !slices.Equal(e.votes, want) {
		t.Errorf("voted for %v; want %v", e.votes, want)
	}
}

func TestNodeThatLostOneAcknowledgedEntryExits(t *testing.T) {
	c := servingCluster(t)
	leader, restored := c.nodes[0], c.nodes[2]
	backup := restored.stored
	leader.replicateEvent()
	if lost := len(restored.stored.Entries) - len(backup.Entries); lost != 1 {
		t.Fatalf("the backup lacks %d entries", lost)
	}
	restored.stop()
	restored.stored = backup
	restored.start()
	c.run(time.Second)
	if !restored.exitAction.Fault || !errors.Is(restored.exitAction.Err, ErrIncompleteLog) {
		t.Errorf("exit %+v; want %v", restored.exitAction, ErrIncompleteLog)
	}
}

// Every event still applies, so only the table's hash shows the difference.
func TestNodeWithADivergedTableExits(t *testing.T) {
	c := servingCluster(t)
	leader, intact, diverged := c.nodes[0], c.nodes[1], c.nodes[2]
	diverged.table.n++
	leader.replicateEvent()
	if !diverged.exitAction.Fault || !strings.Contains(diverged.exitAction.Why, "diverged") {
		t.Errorf("exit %+v; want a fault", diverged.exitAction)
	}
	if intact.Engine == nil || intact.table != leader.table {
		t.Errorf("the intact node has %v of %v, exit %+v", intact.table, leader.table, intact.exitAction)
	}
}

// addLaggingNode adds a fourth node, which gets the start of the log and no entries.
func addLaggingNode(c *cluster) {
	added := c.addNode()
	c.dropMessage = func(m *pb.Message) bool {
		return m.GetTo() == added.stored.Identity.Member && added.stored.Snapshot != nil && len(m.Entries) > 0
	}
	c.startAll()
	if members := c.nodes[0].Quorum().Members; len(members) != 4 || added.stored.Snapshot == nil {
		c.Fatalf("the node was not added: %+v", members)
	}
}

func TestAddedNodeVotesOnlyOnceItHasCaughtUp(t *testing.T) {
	c := servingCluster(t)
	addLaggingNode(c)
	if q := c.nodes[0].Quorum(); q.Voters != 3 {
		t.Errorf("while it lags: %+v", q)
	}
	c.dropMessage = nil
	c.run(3 * time.Second)
	if q := c.nodes[0].Quorum(); q.Voters != 4 {
		t.Errorf("after it has caught up: %+v", q)
	}
}

// A new leader can apply the event that raises the version and propose in one step, before the mesh
// has been told to refuse outdated nodes.
func TestOutdatedNodeIsNotAdmitted(t *testing.T) {
	c := servingCluster(t)
	added := c.addNode()
	for _, n := range c.nodes[:MinVoters] {
		n.stop()
		n.start()
	}
	c.run(10 * time.Second)
	leader := c.nodes[0]
	leader.table.version = 1
	for _, added.maxVersion = range []replica.ClusterVersion{0, 1} {
		added.stop()
		added.start()
		c.run(3 * time.Second)
		if members := leader.Quorum().Members; len(members) != MinVoters+int(added.maxVersion) {
			t.Errorf("with maximum version %d: members %+v", added.maxVersion, members)
		}
	}
}

func TestRemovalLeavesThreeVotersBesidesLearners(t *testing.T) {
	c := servingCluster(t)
	addLaggingNode(c)
	leader := c.nodes[0]
	c.nodes[2].stop()
	c.run(3 * time.Second)
	if err := leader.CheckRemoval("n2"); err == nil || !strings.Contains(err.Error(), "would leave 2 voters") {
		t.Errorf("with a learner: %v", err)
	}
	c.dropMessage = nil
	c.run(3 * time.Second)
	if err := leader.CheckRemoval("n2"); err != nil {
		t.Errorf("after its promotion: %v", err)
	}
}

func TestNoClusterFormsWhileAnotherJournalIsAhead(t *testing.T) {
	first := replica.Position{Epoch: 16, Seq: 5}
	for other, ahead := range map[replica.Position]bool{
		{Epoch: 8, Seq: 9}: false, first: false, {Epoch: 16, Seq: 6}: true, {Epoch: 24, Seq: 1}: true,
	} {
		c := newCluster(t)
		founder := c.nodes[0]
		founder.journal, c.nodes[2].journal = first, other
		c.startAll()
		if founder.MayServe(c.now) == ahead || strings.Contains(founder.IneligibleReason(), "the journal of n2 is ahead") != ahead {
			t.Errorf("%v against %v: serves %v, barred by %q", other, first, founder.MayServe(c.now), founder.IneligibleReason())
		}
	}
}

// Below cluster version 2 an entry can take seconds to send, and a probe is repeated after every
// heartbeat.
func TestRepeatedProbeReplacesTheQueuedOne(t *testing.T) {
	c := servingCluster(t)
	leader := c.nodes[0]
	c.dropMessage = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && m.GetTo() == c.nodes[1].id.Member }
	leader.replicateEvent()
	leader.raft.ReportUnreachable(c.nodes[1].id.Member) // so that it is probed
	leader.busyLinks = true
	c.run(time.Second)
	if queued := len(leader.peers.byRank[1].queuedAppends); queued != 1 {
		t.Errorf("%d appends wait for the link", queued)
	}
}
