package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

const (
	// campaignStagger is the head start that a voter has over the next one in the peer list.
	campaignStagger = 15 * time.Millisecond

	// initialCampaignBackoff is the pause after a first campaign. It doubles up to the
	// failure-detection timeout.
	initialCampaignBackoff = 30 * time.Millisecond
)

type electionState struct {
	leaderHeardAt    replica.Time // time of the leader's last Raft message; link heartbeats do not count
	campaignAt       replica.Time // earliest time for the next campaign
	backoff          time.Duration
	yieldUntil       replica.Time // see yieldsToCandidate
	awaitingVotes    bool         // an election has begun since this node last campaigned or had a leader
	ignoredCampaigns int          // consecutive campaigns while a peer was active

	// deferredPreVote is the request of a candidate that noticed the leader's loss before this node
	// did. It is answered when this node notices too, so that the candidate keeps its head start.
	deferredPreVote *pb.Message
}

// observeLeadership updates the election state from a message of the current or a later term.
func (e *Engine) observeLeadership(m *pb.Message, commit uint64) {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		e.election.leaderHeardAt, e.election.deferredPreVote = e.now, nil
		e.table.setSyncTarget(commit, e.now)
	case pb.MsgPreVote:
		if m.GetFrom() == e.softState.Lead { // the leader has restarted or stepped down
			e.forgetLeader()
		} else if e.softState.Lead != raft.None {
			e.election.deferredPreVote = m
		} else if e.rankOf(m.GetFrom()) < e.nodeCfg.Rank && m.GetIndex() >= e.lastIndex() {
			e.election.yieldUntil = e.now.Add(2 * e.mesh.RoundTrip())
		}
	case pb.MsgVote, pb.MsgTimeoutNow:
		e.awaitVotes()
	}
}

// awaitVotes delays this node's next campaign so that an election can finish. Unlike a pre-vote, a
// vote takes an fsync; campaignDueAt allows for a slow one. A candidate needs a round trip for the
// votes, and a voter one to hear of the result.
func (e *Engine) awaitVotes() {
	e.election.awaitingVotes = true
	e.election.backoff = 0 // if the vote splits, priorities decide the next one
	wait := e.mesh.RoundTrip() + 2*e.nodeCfg.Heartbeat + e.jitter(e.nodeCfg.Heartbeat)
	e.election.campaignAt = max(e.election.campaignAt, e.now.Add(wait))
}

func (e *Engine) jitter(limit time.Duration) time.Duration {
	return time.Duration(e.rand.Int64N(int64(limit)))
}

// outranksCandidate reports whether m is the pre-vote of a candidate with an equal log and a lower
// priority. Two candidates that granted each other's pre-votes would split the vote. This node may
// be unable to win, so it ignores the other only during its first campaigns.
func (e *Engine) outranksCandidate(m *pb.Message) bool {
	if m.GetType() != pb.MsgPreVote || e.softState.RaftState != raft.StatePreCandidate {
		return false
	}
	term, err := e.log.Term(e.lastIndex())
	must(err)
	return e.isEarlyCampaign() && e.nodeCfg.Rank < e.rankOf(m.GetFrom()) && m.GetIndex() == e.lastIndex() && m.GetLogTerm() == term
}

// yieldsToCandidate reports whether m grants this node a pre-vote that it does not use, because a
// candidate of higher priority is waiting for distant responses. Voters grant pre-votes to both.
func (e *Engine) yieldsToCandidate(m *pb.Message) bool {
	return m.GetType() == pb.MsgPreVoteResp && !m.GetReject() && e.now < e.election.yieldUntil && e.isEarlyCampaign()
}

func (e *Engine) isEarlyCampaign() bool {
	return 0 < e.election.backoff && e.election.backoff < e.nodeCfg.FailureTimeout/2
}

// driveElection detects the loss of the leader and campaigns.
func (e *Engine) driveElection() {
	el := &e.election
	if e.softState.Lead != raft.None {
		el.backoff = 0
		el.ignoredCampaigns = 0
		el.awaitingVotes = false
		r := e.rankOf(e.softState.Lead)
		leaderIsSilent := e.now.Sub(el.leaderHeardAt) >= e.nodeCfg.FailureTimeout
		leaderIsDead := r != replica.Nobody && e.mesh.Dead(r)
		if !e.isLeader() && (leaderIsSilent || leaderIsDead) {
			e.forgetLeader()
		}
	}
	if !e.majorityAlive() { // once peers are back, give an existing leader time to make contact
		el.campaignAt, el.backoff = e.now.Add(2*e.nodeCfg.Heartbeat+time.Duration(e.nodeCfg.Rank)*e.nodeCfg.Heartbeat), 0
	}
	if e.mayCampaign() && e.now >= e.campaignDueAt() {
		el.backoff = min(max(2*el.backoff, initialCampaignBackoff), e.nodeCfg.FailureTimeout)
		el.campaignAt, el.awaitingVotes = e.now.Add(el.backoff+e.jitter(el.backoff)), false
		must(e.raft.Campaign())
		e.noteIfRemoved()
	}
}

// noteIfRemoved logs a hint if this node seems to have been removed, which its own log never shows.
func (e *Engine) noteIfRemoved() {
	if active, linked := e.RedirectTarget(); linked {
		e.election.ignoredCampaigns++
		if e.election.ignoredCampaigns == 8 {
			e.mesh.Note(replica.FactNotReplicated, active, "this node seems to have been removed from the cluster; "+RejoinAdvice)
		}
	}
}

func (e *Engine) forgetLeader() {
	e.election.campaignAt = e.now
	for _, m := range e.members {
		if m.voter && m.id != e.softState.Lead && e.isAlive(m.id) && e.rankOf(m.id) < e.nodeCfg.Rank {
			e.election.campaignAt = e.election.campaignAt.Add(campaignStagger)
		}
	}
	must(e.raft.ForgetLeader())
	if m := e.election.deferredPreVote; m != nil {
		e.election.deferredPreVote = nil
		must(e.raft.Step(m))
	}
	e.drainRaft()
}

// campaignDueAt returns when to campaign. A node with a slow disk gives the others a head start.
//
// A campaign discards the votes that are still being written. So if an election needs the vote of a
// node with a slow disk, it gets the time for two writes: the vote, and one that may be in flight
// before it. The last write may have been fast, so each gets at least the failure-detection timeout.
func (e *Engine) campaignDueAt() replica.Time {
	at := e.election.campaignAt
	if e.hasSlowDisk() {
		at = at.Add(2 * e.nodeCfg.Heartbeat)
	}
	if e.election.awaitingVotes && 2*e.healthyVoters() <= e.members.voterCount() {
		at = at.Add(2 * max(e.nodeCfg.FailureTimeout, e.commitWriteTime()))
	}
	return at
}

// mayCampaign reports whether this node may start an election. One that is still replaying may not:
// another can serve sooner.
func (e *Engine) mayCampaign() bool {
	return e.softState.Lead == raft.None && e.members.isVoter(e.id.Member) && e.table.applied == e.commitIndex &&
		!e.disk.writing && e.stopDeadline == 0
}
