package quorum

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// entryOverhead is roughly the memory that an entry takes beyond its data.
const entryOverhead = 160

type checkpoint struct {
	base     *pb.SnapshotMetadata // what the log follows
	logBytes int                  // of the applied entries
	size     int                  // of the chunks of the checkpoint at the head of the log; 0 = it is incomplete
	grownAt  int                  // logBytes when that checkpoint completed

	// The latest checkpoint whose first chunk was applied.
	next      *pb.SnapshotMetadata
	nextBytes int // of the entries since
	nextSize  int

	// The checkpoint that this node is writing.
	cursor uint64 // 0 = none
	term   uint64
}

func (e *Engine) writingCheckpoint() bool {
	return e.checkpoint.cursor != 0 && e.checkpoint.term == e.hard.GetTerm()
}

// checkpointDue reports whether the leader's next batch should carry chunks. A new
// member needs a checkpoint too: Raft rejects a snapshot that omits its receiver.
func (e *Engine) checkpointDue() bool {
	c := &e.checkpoint
	if e.transfer.running() || !e.epoch.active && e.mayActivate() { // service comes first
		return false
	}
	conf := c.base.GetConfState()
	omitted := func(m member) bool {
		return !slices.Contains(conf.Voters, m.id) && !slices.Contains(conf.Learners, m.id)
	}
	return e.writingCheckpoint() || c.size == 0 || c.logBytes-c.grownAt >= max(e.cfg.CheckpointBytes, c.size) ||
		slices.ContainsFunc(e.members, omitted)
}

// addChunks continues a checkpoint that is due. It takes four bytes for each byte of
// events, so the traffic within a checkpoint adds at most a quarter to its size.
func (e *Engine) addChunks(b *batch) {
	if !e.checkpointDue() {
		return
	}
	c := &e.checkpoint
	if !e.writingCheckpoint() {
		c.cursor, c.term = 0, e.hard.GetTerm()
		b.flags, b.members = firstChunk, e.members
	}
	for len(b.chunk) <= 4*len(b.events) {
		var chunk []byte
		chunk, c.cursor = e.state.Chunk(e.now, c.cursor)
		b.chunk = append(b.chunk, chunk...)
		if c.cursor == 0 {
			b.flags |= lastChunk
			return
		}
	}
}

// trackCheckpoint follows the applied entries and truncates the log when a checkpoint completes.
func (e *Engine) trackCheckpoint(entry *pb.Entry, b *batch) {
	c := &e.checkpoint
	if b.flags&firstChunk != 0 {
		before := entry.GetIndex() - 1
		term, err := e.log.Term(before)
		must(err)
		c.next = &pb.SnapshotMetadata{Index: &before, Term: &term, ConfState: b.members.confState()}
		c.nextBytes, c.nextSize = 0, 0
	}
	c.logBytes += len(entry.Data) + entryOverhead
	c.nextBytes += len(entry.Data) + entryOverhead
	c.nextSize += len(b.chunk)
	if b.flags&lastChunk == 0 {
		return
	}
	if cut := c.next.GetIndex(); cut > c.base.GetIndex() {
		_, err := e.log.CreateSnapshot(cut, c.next.GetConfState(), nil)
		must(err)
		must(e.log.Compact(cut))
	}
	c.base, c.logBytes, c.grownAt, c.size = c.next, c.nextBytes, c.nextBytes, c.nextSize
	e.disk.next.Checkpoint, e.disk.dirty = c.base, true
}
