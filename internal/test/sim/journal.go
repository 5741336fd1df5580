package sim

import (
	"errors"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// simJournal models internal/storage/journal without files: appended entries become durable after a delay,
// and a crash loses the rest.
type simJournal struct {
	proc             *process
	appendable       bool           // the current file can be appended to
	unsynced         []journalEntry // appended to the current file, but not durable yet
	nextFile         []journalEntry // the file that will replace the current one
	snapshotting     bool
	snapshotComplete bool // nextFile has its last snapshot chunk
	diskFull         bool // writes fail
	isLastNode       bool
	awaitsStandby    bool
	slowWrite        *slowWrite    // nil unless one is in flight
	slowestEnded     time.Duration // the longest write that has ended since SlowestCall
}

// slowWrite is a write to a slow disk.
type slowWrite struct {
	startedAt time.Duration
	entries   int  // how many of the unsynced entries it includes
	stalled   bool // it has been reported as a failure
}

// stallTimeout is how long a write may take before the journal counts as failing.
const stallTimeout = 5 * time.Second

// journalFile is the durable part of a journal, which survives a crash.
type journalFile struct {
	entries        []journalEntry
	writtenAt      time.Duration
	wasLastNode    bool
	awaitedStandby bool
}

type journalEntry struct {
	now      replica.Time
	position replica.Position
	data     []byte
}

// resumeTime returns the time at which a restarted node's clock continues.
func (f *journalFile) resumeTime(now time.Duration) locks.Time {
	last := replica.Time(0)
	for _, e := range f.entries {
		last = max(last, e.now)
	}
	return locks.Time(last) + locks.Time(now-f.writtenAt)
}

func (j *simJournal) Replay(each func(replica.Time, replica.Position, []byte) error) error {
	for _, e := range j.proc.journalFile.entries {
		if err := each(e.now, e.position, e.data); err != nil {
			return err
		}
	}
	return nil
}

func (j *simJournal) Append(now replica.Time, at replica.Position, head, run []byte) {
	e := journalEntry{now, at, slices.Concat(head, run)}
	if j.appendable {
		j.unsynced = append(j.unsynced, e)
	}
	if j.snapshotting {
		j.nextFile = append(j.nextFile, e)
	}
}

func (j *simJournal) AppendChunk(now replica.Time, at replica.Position, head, run []byte, first, last bool) {
	if first {
		j.snapshotting, j.nextFile = true, nil
	}
	if j.snapshotting {
		j.nextFile, j.snapshotComplete = append(j.nextFile, journalEntry{now, at, slices.Concat(head, run)}), last
	}
}

func (j *simJournal) SetLastNode(isLast bool) { j.isLastNode = isLast }

func (j *simJournal) SetAwaitsStandby(awaits bool) { j.awaitsStandby = awaits }

func (j *simJournal) Invalidate() {
	j.appendable, j.unsynced, j.snapshotting, j.nextFile = false, nil, false, nil
}

// run writes at random intervals until the process ends.
func (j *simJournal) run(boot uint64) {
	p := j.proc
	if !p.isRunning(boot) {
		return
	}
	if !p.paused && !j.diskFull {
		j.advance()
		p.finishStep()
	}
	p.world.after(time.Duration(p.world.rand.Int64N(int64(20*time.Millisecond))), func() { j.run(boot) })
}

func (j *simJournal) SlowestCall() time.Duration {
	slowest := j.slowestEnded
	j.slowestEnded = 0
	if j.slowWrite != nil {
		slowest = max(slowest, j.proc.world.now-j.slowWrite.startedAt)
	}
	return slowest
}

// advance writes at once or, on a slow disk, starts or continues a write.
func (j *simJournal) advance() {
	w := j.proc.world
	needsFsync := len(j.unsynced) > 0 || (j.snapshotting && j.snapshotComplete)
	switch {
	case j.slowWrite != nil:
		j.continueSlowWrite()
	case needsFsync && w.diskDelays[j.proc.rank] > 0:
		j.slowWrite = &slowWrite{startedAt: w.now, entries: len(j.unsynced)}
	default:
		j.write(len(j.unsynced))
	}
}

func (j *simJournal) continueSlowWrite() {
	p, write := j.proc, j.slowWrite
	switch took := p.world.now - write.startedAt; {
	case took >= p.world.diskDelays[p.rank]:
		j.slowWrite, j.slowestEnded = nil, max(j.slowestEnded, took)
		if write.stalled {
			p.node.OnJournalError(nil)
		}
		j.write(min(write.entries, len(j.unsynced)))
	case took >= stallTimeout && !write.stalled:
		write.stalled = true
		p.node.OnJournalError(errors.New("a write is blocked"))
	}
}

// write makes that many entries durable, and takes the next step of a compaction.
func (j *simJournal) write(entries int) {
	p := j.proc
	if j.appendable && entries > 0 {
		p.journalFile = journalFile{append(p.journalFile.entries, j.unsynced[:entries]...), p.world.now, j.isLastNode, j.awaitsStandby}
		j.unsynced = j.unsynced[entries:]
		p.node.OnDurable(lastPosition(p.journalFile.entries))
	}
	switch {
	case j.snapshotting && j.snapshotComplete:
		failed := !j.appendable
		p.journalFile = journalFile{j.nextFile, p.world.now, j.isLastNode, j.awaitsStandby}
		j.appendable, j.snapshotting, j.nextFile, j.unsynced = true, false, nil, nil
		if failed {
			p.node.OnJournalError(nil)
		}
		p.node.OnDurable(lastPosition(p.journalFile.entries))
	case j.snapshotting:
		p.node.CaptureChunk(false)
	case !j.appendable || (p.world.rand.IntN(20) == 0 && !p.world.neverCompacts):
		p.node.CaptureChunk(true)
	}
}

func lastPosition(all []journalEntry) replica.Position { return all[len(all)-1].position }

// fillDisk makes writes fail until diskFull is cleared.
func (j *simJournal) fillDisk() {
	j.diskFull = true
	j.Invalidate()
	j.proc.node.OnJournalError(errors.New("no space left on device"))
	j.proc.finishStep()
}
