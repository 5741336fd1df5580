package quorum

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/replica"
)

const (
	// A leader keeps one batch in flight for each batchSpacing of its shortest commit time, up to
	// maxBatchesInFlight. A request then takes about 1 + 1/window commit times instead of up to two.
	// On a fast network the window is 1, which makes the largest batches and needs no timer.
	batchSpacing       = 250 * time.Microsecond
	maxBatchesInFlight = 64
)

// Events that no barrier waits for linger, to share the next batch. On a hot key the last holder
// queues again just before the new one releases, and a batch of its own would delay that release.
const (
	lingerCommits = 3                    // commit times
	lingerMargin  = 2 * time.Millisecond // for the scheduling of clients
	maxLinger     = 100 * time.Millisecond
)

// maxUnappliedBytes limits how far proposals run ahead of this node's disk. The library's own
// limit would drop proposals, whose events the table already has. Checkpoint chunks may use half.
func (e *Engine) maxUnappliedBytes() int { return 8 * e.cfg.BatchBytes }

// pipeline tracks the entries that an epoch has proposed and not yet applied.
type pipeline struct {
	inFlight            []inFlightBatch // not committed, oldest first
	unappliedBytes      int
	unappliedChunkBytes int    // the part of unappliedBytes that is checkpoint chunks
	changeIndex         uint64 // log index of the latest membership change

	shortestCommit time.Duration // 0 until it is measured
	measuredVoters int           // the number of healthy voters that shortestCommit applies to
}

type inFlightBatch struct {
	index      uint64      // in the log
	number     replica.Seq // in the epoch, as in Barrier
	proposedAt replica.Time
}

func (p *pipeline) window() int {
	return min(max(int(p.shortestCommit/batchSpacing), 1), maxBatchesInFlight)
}

func (p *pipeline) linger() time.Duration {
	return min(lingerCommits*p.shortestCommit+lingerMargin, maxLinger)
}

// recordCommitTime starts a new measurement when the number of healthy voters has changed, because
// the fastest majority may then be at another distance.
func (p *pipeline) recordCommitTime(took time.Duration, healthyVoters int) {
	if p.measuredVoters != healthyVoters {
		p.measuredVoters, p.shortestCommit = healthyVoters, 0
	}
	p.shortestCommit = min(cmp.Or(p.shortestCommit, took), took)
}

// batchDue reports whether a batch is to be proposed as soon as the pipeline has room. Events do not
// linger during a freeze, which every switchover begins with, or a shutdown.
func (e *Engine) batchDue() bool {
	ep := &e.epoch
	eventsDue := e.now >= ep.eventsDueAt || ep.frozen || e.stopDeadline != 0
	return ep.batchAwaited || (len(ep.unproposedEvents) > 0 && eventsDue)
}

func (e *Engine) mayPropose() bool {
	return e.table.complete && !e.transfer.requested && !e.diskStalled() && (e.isIdleLeader() || e.mayPipeline())
}

// mayPipeline reports whether a batch may follow entries that are not applied yet. A batch with only
// checkpoint chunks waits for an empty window, so that chunks do not fill it.
func (e *Engine) mayPipeline() bool {
	ep, p := &e.epoch, &e.epoch.pipeline
	return ep.active && e.stepDownReason() == 0 && (e.batchDue() || len(p.inFlight) == 0) &&
		len(p.inFlight) < p.window() && p.unappliedBytes < e.maxUnappliedBytes() &&
		e.table.applied >= p.changeIndex && e.nextMembershipChange() == nil
}

// propose puts the next entry in flight.
func (e *Engine) propose() {
	if !e.mayPropose() {
		return
	}
	if change := e.nextMembershipChange(); change != nil {
		e.epoch.pipeline.changeIndex = e.lastIndex() + 1
		must(e.raft.ProposeConfChange(change))
	} else if e.batchDue() || e.checkpointDue() {
		e.proposeBatch()
	} else if e.mustProveLeadership() {
		must(e.raft.Propose(nil))
	}
	e.drainRaft()
}

func (e *Engine) proposeBatch() {
	ep, p := &e.epoch, &e.epoch.pipeline
	b := batch{proposedAt: e.now, position: e.Position(), highest: e.Highest(), checksum: e.state.Sum(), events: ep.unproposedEvents}
	e.addChunks(&b)
	data := b.encode()
	ep.unproposedEvents, ep.batchAwaited = ep.unproposedEvents[:0], false
	if ep.active {
		ep.batchCount++
		p.inFlight = append(p.inFlight, inFlightBatch{index: e.lastIndex() + 1, number: ep.batchCount, proposedAt: e.now})
		p.unappliedBytes += len(data)
		p.unappliedChunkBytes += len(b.chunk)
	}
	must(e.raft.Propose(data)) // a leader drops proposals only during a transfer
}

// releaseCommitted opens the gate for the batches that a majority has fsynced. That majority need
// not include this node. It must run after advanceTable, which ends the epoch with its term: in a
// later term, other entries may have been committed at the same indexes.
func (e *Engine) releaseCommitted() {
	ep, p := &e.epoch, &e.epoch.pipeline
	for len(p.inFlight) > 0 && p.inFlight[0].index <= e.hardState.GetCommit() {
		b := p.inFlight[0]
		p.inFlight = slices.Delete(p.inFlight, 0, 1)
		took := e.now.Sub(b.proposedAt)
		p.recordCommitTime(took, e.healthyVoters())
		e.emit(replica.Committed{Took: took})
		e.emit(replica.ReleaseGate{Position: replica.Position{Epoch: ep.position.Epoch, Seq: b.number}})
	}
}
