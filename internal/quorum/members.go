package quorum

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/replica"
)

// member is a Raft member, whose ID belongs to one log. A node that loses its disk comes back as
// another member of the same name.
type member struct {
	id    uint64
	voter bool   // otherwise a learner
	name  string // empty between a snapshot and the first chunk that follows it
}

// members is the membership according to the log. The peer list only gives their addresses.
type members []member

func membersOf(conf *pb.ConfState) (all members) {
	for i, id := range slices.Concat(conf.GetVoters(), conf.GetLearners()) {
		all = append(all, member{id: id, voter: i < len(conf.GetVoters())})
	}
	return all
}

func confIncludes(conf *pb.ConfState, id uint64) bool {
	return slices.Contains(conf.GetVoters(), id) || slices.Contains(conf.GetLearners(), id)
}

func (all members) confState() *pb.ConfState {
	conf := pb.EnsureConfState(nil)
	for _, m := range all {
		if m.voter {
			conf.Voters = append(conf.Voters, m.id)
		} else {
			conf.Learners = append(conf.Learners, m.id)
		}
	}
	return conf
}

// find returns the first member that matches, or the zero member.
func (all members) find(match func(member) bool) member {
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return member{}
}

func (all members) count(match func(member) bool) (n int) {
	for _, m := range all {
		if match(m) {
			n++
		}
	}
	return n
}

func (all members) byID(id uint64) member {
	return all.find(func(m member) bool { return m.id == id })
}

func (all members) byName(name string) member {
	return all.find(func(m member) bool { return m.name == name })
}

func (all members) isVoter(id uint64) bool { return all.byID(id).voter }

func (all members) voterCount() int { return all.count(func(m member) bool { return m.voter }) }

func (e *Engine) liveVoters() int {
	return e.members.count(func(m member) bool { return m.voter && e.isAlive(m.id) })
}

func (e *Engine) majorityAlive() bool { return 2*e.liveVoters() > e.members.voterCount() }

// applyMembership applies what a committed entry says about members.
func (e *Engine) applyMembership(entry *pb.Entry) {
	if holdsBatch(entry) {
		if b, err := decodeBatch(entry.Data); err == nil && b.flags&firstChunk != 0 { // applyEntry reports the error
			e.members = b.members
		}
	}
	if entry.GetType() != pb.EntryConfChange {
		return
	}
	change := new(pb.ConfChange)
	must(proto.Unmarshal(entry.Data, change))
	e.raft.ApplyConfChange(change)
	// Store the commit index: a restart must not turn a voter back into a learner. That takes up to two
	// fsyncs. After an earlier restart, a leader must first be elected without the new voter.
	e.disk.dirty = true
	m := member{id: change.GetNodeId(), voter: change.GetType() == pb.ConfChangeAddNode, name: string(change.Context)}
	e.members = slices.DeleteFunc(e.members, func(old member) bool { return old.id == m.id })
	if change.GetType() != pb.ConfChangeRemoveNode {
		e.members = append(e.members, m)
	}
	if e.isLeader() {
		e.mesh.Note(replica.FactMembership, replica.Nobody, fmt.Sprintf("%s (%016x) %s", m.name, m.id, changeNames[change.GetType()]))
	}
}

var changeNames = map[pb.ConfChangeType]string{
	pb.ConfChangeAddLearnerNode: "added as a learner", pb.ConfChangeAddNode: "promoted to voter", pb.ConfChangeRemoveNode: "removed",
}

func (m member) confChange(kind pb.ConfChangeType) *pb.ConfChange {
	return &pb.ConfChange{Type: &kind, NodeId: &m.id, Context: []byte(m.name)}
}

// nextMembershipChange returns the change that the leader should propose, or nil.
func (e *Engine) nextMembershipChange() *pb.ConfChange {
	if name := e.epoch.memberToRemove; name != "" {
		if e.CheckRemoval(name) == nil {
			return e.members.byName(name).confChange(pb.ConfChangeRemoveNode)
		}
		e.epoch.memberToRemove = ""
	}
	if e.checkpoint.chunkBytes == 0 || e.transfer.inProgress() {
		return nil
	}
	for r, p := range e.peers.byRank {
		// The version may have risen in this step, and the mesh refuses outdated nodes only from the next.
		if p.hasInfo && p.Member != 0 && !e.members.isVoter(p.Member) && e.mesh.Alive(replica.Rank(r)) && e.mesh.Supports(replica.Rank(r), e.state.Version()) {
			if change := e.nextAdmissionStep(member{id: p.Member, name: e.nodeCfg.Names[r]}, p.nodeInfo); change != nil {
				return change
			}
		}
	}
	return nil
}

// nextAdmissionStep returns the next change that makes a listed node a voter: it becomes a learner,
// catches up, replaces its predecessor and is promoted.
func (e *Engine) nextAdmissionStep(m member, reported nodeInfo) *pb.ConfChange {
	if e.members.byID(m.id).id == 0 {
		if reported.hasLog { // it was removed
			return nil
		}
		return m.confChange(pb.ConfChangeAddLearnerNode)
	}
	if !reported.caughtUp {
		return nil
	}
	old := e.members.find(func(old member) bool { return old.name == m.name && old.id != m.id })
	if old.id != 0 {
		return old.confChange(pb.ConfChangeRemoveNode)
	}
	return m.confChange(pb.ConfChangeAddNode)
}

// CheckRemoval returns why the named node cannot be removed now, or nil. Only a
// stopped node can be, so the live majority of a serving leader remains one.
func (e *Engine) CheckRemoval(name string) error {
	r := replica.Rank(slices.Index(e.nodeCfg.Names, name))
	remaining := e.members.count(func(m member) bool { return m.voter && m.name != name })
	switch {
	case e.members.byName(name).id == 0:
		return fmt.Errorf("%w: %q", replica.ErrNoMember, name)
	case remaining < MinVoters:
		return fmt.Errorf("removing %q would leave %d voters, and at least %d are required: add a node first", name, remaining, MinVoters)
	case r == e.nodeCfg.Rank || (r != replica.Nobody && e.mesh.Alive(r)):
		return fmt.Errorf("%q is running: stop it first", name)
	}
	return nil
}

// markReplacedPeers tells the mesh of each peer whose log belongs to no member, while its name does.
// That is a replaced machine, which must not keep its successor out.
func (e *Engine) markReplacedPeers() {
	for r, p := range e.peers.byRank {
		if p.hasLog && e.members.byID(p.Member).id == 0 && e.members.byName(e.nodeCfg.Names[r]).id != 0 {
			e.mesh.MarkReplaced(replica.Rank(r), p.link)
		}
	}
}
