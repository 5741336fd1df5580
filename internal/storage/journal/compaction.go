package journal

const (
	// spaceCheckBytes is how much the file grows between two looks at the free space.
	spaceCheckBytes = 16 << 10

	// tightGrowthDivisor limits the cost of compacting on a nearly full disk: the file first grows by
	// that fraction of its snapshot.
	tightGrowthDivisor = 8
)

// needsCompaction reports whether the entries after the snapshot exceed both the snapshot's size and
// minGrowthBytes, or leave the disk so full that a new file might soon no longer fit.
func (w *writer) needsCompaction() bool {
	f := w.currentFile
	growth := f.writtenBytes - f.snapshotBytes
	if growth > max(w.cfg.minGrowthBytes, f.snapshotBytes) {
		return true
	}
	if w.cfg.freeBytes == nil || growth < f.snapshotBytes/tightGrowthDivisor || growth-f.growthAtSpaceCheck < spaceCheckBytes {
		return false
	}
	f.growthAtSpaceCheck = growth
	free := w.cfg.freeBytes()
	// A new file is at most about as large as the current one. If even the last snapshot does not fit,
	// an attempt would only take the space that the current file needs.
	return f.snapshotBytes < free && free < 2*f.writtenBytes
}
