package quorum

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// Identity is chosen once and stored with the log. Both IDs are random, so a node
// that has lost its disk cannot vote or acknowledge as the member that it was.
type Identity struct{ Cluster, Member uint64 }

// bootstrap gives an empty node an identity, and lets the first node in the peer
// list found a cluster once all others are empty and have stored its cluster ID.
func (e *Engine) bootstrap() {
	if e.lastIndex() > 0 || e.refusesNewCluster() {
		return
	}
	mayFound := e.nodeCfg.Rank == 0 && e.foundingObstacle() == ""
	var cluster uint64
	accepted := 1
	for _, p := range e.peers.byRank {
		if p.Cluster != 0 && (cluster == 0 || p.hasLog) {
			cluster = p.Cluster
		}
		if p.Cluster == e.id.Cluster && p.Member != 0 {
			accepted++
		}
	}
	switch {
	case e.id == Identity{} && cluster != 0:
		e.joinCluster(cluster)
	case e.id == Identity{} && mayFound:
		e.joinCluster(e.randomID())
	case e.raft != nil && mayFound && accepted == len(e.nodeCfg.Names):
		e.foundCluster()
	}
}

// LostLogAdvice explains what a former member that has lost its log waits for.
const LostLogAdvice = "it joins only a cluster that has a log, because earlier leases may still run; if every log is lost, " +
	"stop all nodes, wait until the longest lease has expired, and delete raft-member and raft/ in each data directory"

// refusesNewCluster reports whether this node has lost its log and knows no peer that has one.
func (e *Engine) refusesNewCluster() bool {
	return e.cfg.WasMember && e.lastIndex() == 0 && !slices.ContainsFunc(e.peers.byRank, func(p peer) bool { return p.hasLog })
}

// foundingObstacle returns what keeps a new cluster from forming, or "".
func (e *Engine) foundingObstacle() string {
	if e.refusesNewCluster() {
		return "it has lost its Raft log: " + LostLogAdvice
	}
	for r, p := range e.peers.byRank {
		switch name := e.nodeCfg.Names[r]; {
		case replica.Rank(r) == e.nodeCfg.Rank:
		case p.hasLog:
			return "it waits for a leader to add it, which needs a majority of the existing voters"
		case !p.hasInfo || !e.mesh.Alive(replica.Rank(r)):
			return fmt.Sprintf("%s is unreachable: a new Raft cluster forms only when every node in the peer list is running", name)
		case e.mesh.FirstListedBy(replica.Rank(r)) != e.nodeCfg.Names[0]: // two founders could share one cluster ID
			return fmt.Sprintf("%s lists %s first, and this node %s: give all nodes the same HOLDFAST_PEERS",
				name, e.mesh.FirstListedBy(replica.Rank(r)), e.nodeCfg.Names[0])
		case e.nodeCfg.Rank == 0 && e.cfg.Journal.Less(p.journalPosition):
			return fmt.Sprintf("the journal of %s is ahead of this node's: start all nodes in priority mode again, "+
				"wait until %s is active, and stop it last", name, e.nodeCfg.Names[0])
		}
	}
	return ""
}

// randomID returns a cluster or member ID. It avoids 0 and the highest values, which the Raft
// library reserves.
func (e *Engine) randomID() uint64 { return e.rand.Uint64()>>1 + 1 }

func (e *Engine) joinCluster(cluster uint64) {
	e.setIdentity(Identity{Cluster: cluster, Member: e.randomID()})
	e.disk.next.Identity, e.disk.dirty = e.id, true
}

func (e *Engine) setIdentity(id Identity) {
	e.id = id
	e.mesh.SetCluster(id.Cluster)
}

// foundCluster starts a log in which this node is the only voter.
func (e *Engine) foundCluster() {
	one := uint64(1)
	snap := &pb.SnapshotMetadata{Index: &one, Term: &one, ConfState: members{{id: e.id.Member, voter: true}}.confState()}
	e.startRaft(Stored{Snapshot: snap, State: &pb.HardState{Term: &one}})
	e.disk.next.Snapshot, e.disk.dirty = snap, true
	e.election.campaignAt = e.now
}

// importState gives the founder the table for its first checkpoint. Only then can
// a leader's log lack a complete one, because members are added afterwards.
func (e *Engine) importState() {
	if !e.isIdleLeader() || e.table.complete || len(e.members) > 1 {
		return
	}
	if err := e.state.Import(); err != nil {
		e.fail("cannot import the journal: %v", err)
		return
	}
	e.table.complete = true
	e.members[0].name = e.nodeCfg.Names[e.nodeCfg.Rank]
}
