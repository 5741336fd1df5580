package machines

import (
	"testing"

	"holdfast/internal/test/faulty"
)

const repoRoot = "../../../../"

// smallFiles makes compactions, checkpoints and new log segments so frequent that power cuts hit them.
var smallFiles = []faulty.Edit{
	{Source: repoRoot + "internal/storage/journal/run.go", Old: "defaultMinGrowthBytes = 64 << 20", New: "defaultMinGrowthBytes = 1 << 10"},
	{Source: repoRoot + "internal/quorum/engine.go", Old: "cfg.CheckpointBytes, 16<<20", New: "cfg.CheckpointBytes, 1<<10"},
	{Source: repoRoot + "internal/quorum/store/space.go", Old: "SegmentSizeBytes = maxSegmentBytes", New: "SegmentSizeBytes = 8 << 10"},
}

// withoutFsync is a seeded fault in the journal and in the Raft log.
var withoutFsync = []faulty.Edit{
	{Source: repoRoot + "internal/storage/journal/file.go", Old: "f.file.Sync()", New: "error(nil)"},
	{Source: repoRoot + "internal/quorum/store/store.go", Old: "s.state = p.State\n", New: "s.state = p.State\ns.wal.SetUnsafeNoFsync()\n"},
}

func TestEveryFaultApplies(t *testing.T) {
	faulty.OverlayAll(t, smallFiles)
	faulty.OverlayAll(t, withoutFsync)
}
