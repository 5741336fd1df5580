package node

import (
	"cmp"
	"context"
	"errors"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// Raft puts a cluster in Raft mode. Config.Journal must be nil. See package raftnode.
type Raft struct {
	Start func(replica.Config, replica.State, replica.Time) (Engine, error)

	// Import is the priority-mode journal that a new cluster starts from, with times on this node's
	// clock. It may be nil.
	Import Replayer
}

// Quorum describes a Raft cluster as one node sees it.
type Quorum = replica.Quorum

// RaftMember is an element of Quorum.Members.
type RaftMember = replica.Member

// Errors of RemoveMember and Confirm.
var (
	ErrNotRaft   = errors.New("members exist only in Raft mode: in priority mode, shorten HOLDFAST_PEERS")
	ErrNoMember  = replica.ErrNoMember
	ErrNotActive = errors.New("this node is not the active node")
)

// RemoveMember removes a stopped node from a Raft cluster and waits until that has
// committed. After ErrNotActive or the end of ctx the outcome is unknown.
func (n *Node) RemoveMember(ctx context.Context, name string) error {
	if err := n.BeginRemoveMember(name); err != nil {
		return err
	}
	_, epoch := n.RoleAndEpoch()
	if err := n.Confirm(ctx, epoch); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.engine.CheckRemoval(name); !errors.Is(err, ErrNoMember) {
		return cmp.Or(err, errors.New("the cluster changed meanwhile: try again"))
	}
	return nil
}

// BeginRemoveMember is the non-blocking form of RemoveMember.
func (n *Node) BeginRemoveMember(name string) error {
	now := n.beginSection()
	defer n.finishSection()
	if !n.isActiveLocked() {
		return ErrNotActive
	}
	err := n.engine.CheckRemoval(name)
	if err == nil {
		n.stepLocked(now, replica.RemoveMember{Name: name})
	}
	return err
}

// raftState is the node's table as a replica.State. Its methods run under the mutex.
type raftState Node

func (s *raftState) Apply(at replica.Time, events []byte) (divergent, unknown int) {
	return (*Node)(s).applyEventsLocked(locks.Time(at), s.table, events)
}

const (
	// A checkpoint chunk ends at Node.chunkSize events or at maxCheckpointChunkBytes, which only
	// long keys and owner labels reach. Its size is checked after every checkpointStride events.
	maxCheckpointChunkBytes = 128 << 10
	checkpointStride        = 50
)

func (s *raftState) Chunk(now replica.Time, cursor uint64) ([]byte, uint64) {
	n := (*Node)(s)
	fx, chunk := n.getEffects(), &n.chunkEncoder
	defer n.putEffects(fx)
	for chunk.Reset(); ; fx.Reset() {
		cursor = n.table.Snapshot(locks.Time(now), cursor, min(n.chunkSize, checkpointStride), fx)
		for i := range fx.Events {
			chunk.Add(&fx.Events[i])
		}
		if cursor == 0 || chunk.Len() >= n.chunkSize || len(chunk.Bytes()) >= maxCheckpointChunkBytes {
			return chunk.Bytes(), cursor
		}
	}
}

func (s *raftState) Sum() uint64 { return s.table.Sum() }

func (s *raftState) Version() replica.ClusterVersion {
	return replica.ClusterVersion(s.table.Version())
}

func (s *raftState) Import() error {
	s.table.Apply(s.clock.now(), &locks.Event{Kind: locks.EventClear})
	return (*Node)(s).restoreFromJournal(s.cluster.Raft.Import, new(replica.Config))
}
