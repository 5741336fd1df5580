package journal

import (
	"errors"
	"time"
)

const (
	// spaceCheckBytes is how much is written between two looks at the free space. It is also the least
	// growth for which a file is compacted in the background.
	spaceCheckBytes = 16 << 10

	// tightGrowthDivisor limits the cost of compacting on a nearly full disk: the file first exceeds a
	// new one by that fraction.
	tightGrowthDivisor = 8

	// allocationBytes allows for a file system that allocates whole blocks.
	allocationBytes = 4 << 10
)

var errNoRoom = errors.New("the disk has no room for a second copy of the locks")

// spaceGauge is the writer's last look at the free space.
type spaceGauge struct {
	free         int64
	at           time.Time // zero if files have been removed since
	writtenSince int64
}

// freeBytes returns the space that is left for a new file.
func (w *writer) freeBytes() int64 {
	g := &w.space
	switch {
	case w.cfg.freeBytes == nil:
		return unlimitedBytes
	case g.writtenSince >= spaceCheckBytes || time.Since(g.at) >= verifyInterval:
		*g = spaceGauge{free: w.cfg.freeBytes(), at: time.Now()}
	}
	return g.free - g.writtenSince
}

// likelySnapshotBytes corrects the Owner's estimate by how much too high it was for the last snapshot.
func (w *writer) likelySnapshotBytes() int64 {
	f := w.currentFile
	ratio := min(float64(f.snapshotBytes)/float64(max(f.stateAtSnapshot, 1)), 1)
	return int64(ratio * float64(w.owner.StateBytes()))
}

// isWorthCompacting reports whether a new file would be clearly smaller than one of that size.
func (w *writer) isWorthCompacting(fileBytes int64) bool {
	snapshot := w.likelySnapshotBytes()
	return fileBytes >= snapshot+snapshot/tightGrowthDivisor
}

// needsCompaction reports whether the entries after the snapshot exceed both the snapshot's size and
// minGrowthBytes, or leave the disk so full that a new file might soon no longer fit.
func (w *writer) needsCompaction() bool {
	f, free := w.currentFile, w.freeBytes()
	growth := f.writtenBytes - f.snapshotBytes
	switch {
	case w.likelySnapshotBytes() >= free: // an attempt would only take the space that the current file needs
		return false
	case growth > max(w.cfg.minGrowthBytes, f.snapshotBytes):
		return true
	}
	return growth >= spaceCheckBytes && free < 2*f.writtenBytes && w.isWorthCompacting(f.writtenBytes)
}

// appendVerdict is what the free space allows for a batch. Once the journal has taken the space that a
// new file needs, nothing can shrink it any more.
type appendVerdict uint8

const (
	appendBatch   appendVerdict = iota
	rewriteAtOnce               // drop the batch, and let replies wait for a new file, which includes its effect
	refuseBatch                 // fail, and keep the space for when the state has shrunk
)

// judgeAppend decides what to do with a batch of that size. The file keeps to half of the usable space if
// it can, because even a small state may grow to its limit before the Owner measures again. If something
// else has taken the space for a new file, batches may use the rest, as long as the state does not grow.
func (w *writer) judgeAppend(batchBytes int64) appendVerdict {
	f, state := w.currentFile, w.owner.StateBytes()
	roomForCopy := w.freeBytes()
	if w.nextFile != nil {
		roomForCopy += w.nextFile.writtenBytes
	}
	fileAfter, roomAfter := f.writtenBytes+batchBytes, roomForCopy-batchBytes-allocationBytes
	isTight := roomAfter < max(state, fileAfter) || w.starvesNext(batchBytes, state)
	switch {
	case isTight && state <= roomForCopy && (w.nextFile != nil || w.isWorthCompacting(fileAfter)):
		return rewriteAtOnce
	case state <= roomAfter:
		f.stateThatFitted = state
	case state > f.stateThatFitted+f.stateThatFitted/tightGrowthDivisor+spaceCheckBytes:
		return refuseBatch
	}
	return appendBatch
}

// starvesNext reports whether a batch, which goes to both files, leaves the new one too little space.
func (w *writer) starvesNext(batchBytes, state int64) bool {
	return w.nextFile != nil && w.freeBytes() < 2*batchBytes+allocationBytes+max(state-w.nextFile.writtenBytes, 0)
}
