package store

import (
	"os"

	"go.etcd.io/etcd/server/v3/storage/wal"

	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

const (
	// Two segments are preallocated; the library's default would make that 128 MB.
	maxSegmentBytes = 16 << 20
	minSegmentBytes = 64 << 10

	// minSegmentsOnDisk is how many segments must fit, unless they would be too small.
	minSegmentsOnDisk = 16

	// overheadSegments is the space that holds no needed entries: the start of the first segment, the
	// rest of the last one, and the preallocated next one.
	overheadSegments = 3

	// copiesOnDisk is how many times the state's size the log may reach: two checkpoints, the traffic
	// within them, and as much traffic between them as one of them takes.
	copiesOnDisk = 4

	// minRoomDivisor gives the fraction of its space that a log may always use for the state. A few locks
	// fit in the segments that are allocated already, however full the disk is.
	minRoomDivisor = 64
)

func init() { wal.SegmentSizeBytes = maxSegmentBytes }

// FitSegments makes the segments smaller on a small disk. The library has only one size for the process,
// so call it before a log is opened.
func FitSegments(dataDir string) {
	space, ok := measureSpace(dataDir)
	if size := segmentBytes(space.Usable()); ok && size < wal.SegmentSizeBytes {
		wal.SegmentSizeBytes = size
	}
}

func segmentBytes(usable int64) int64 {
	steps := usable / minSegmentsOnDisk / minSegmentBytes
	return min(max(steps, 1)*minSegmentBytes, maxSegmentBytes)
}

// Room returns how large the state may become. It may be called while the log is in use.
func Room(dataDir string) replica.DiskRoom {
	space, ok := measureSpace(dataDir)
	if !ok {
		return replica.DiskRoom{}
	}
	return roomOf(space, wal.SegmentSizeBytes)
}

func roomOf(space journal.Space, segmentBytes int64) replica.DiskRoom {
	forEntries := space.Usable() - overheadSegments*segmentBytes
	room := space.Room(max(forEntries/copiesOnDisk, space.Usable()/minRoomDivisor))
	room.Crowded = room.Crowded || forEntries < segmentBytes // other files have taken most of what the segments were sized for
	return room
}

func measureSpace(dataDir string) (journal.Space, bool) {
	return journal.MeasureSpace(dataDir, func() (bytes int64) {
		files, _ := os.ReadDir(Dir(dataDir)) // a log that cannot be read counts as other files
		for _, file := range files {
			if info, err := file.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return bytes
	})
}
