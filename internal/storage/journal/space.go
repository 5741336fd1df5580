package journal

import (
	"os"

	"holdfast/internal/replica"
)

const (
	// unlimitedBytes stands for any amount of space. Small multiples of it do not overflow.
	unlimitedBytes = 1 << 56

	// crowdedDivisor gives the fraction of a disk below which other files leave a log too little of it.
	crowdedDivisor = 10
)

// freeBytes returns the space that is left for dir.
func freeBytes(dir string) int64 {
	if _, free, ok := diskSize(dir); ok {
		return free
	}
	return unlimitedBytes
}

// Space describes the disk of a journal or another log, in bytes.
type Space struct {
	Total int64
	Free  int64
	Own   int64 // what the log's files take
}

// MeasureSpace returns the space of the disk of dir. ownBytes returns the size of the log's files. ok is
// false if the disk's size is unknown.
func MeasureSpace(dir string, ownBytes func() int64) (s Space, ok bool) {
	before := ownBytes()
	s.Total, s.Free, ok = diskSize(dir)
	s.Own = min(before, ownBytes()) // a file that comes or goes meanwhile must not count as free too
	return s, ok
}

// Usable returns the space that other files leave to the log.
func (s Space) Usable() int64 { return s.Free + s.Own }

// Room returns the room of a disk on which the log can store a state of that size.
func (s Space) Room(stateBytes int64) replica.DiskRoom {
	return replica.DiskRoom{StateBytes: max(stateBytes, 1), Crowded: s.Usable() < s.Total/crowdedDivisor}
}

// Room returns how large the state, which now has that size, may become. Any goroutine may call it.
func (l *Log) Room(stateBytes int64) replica.DiskRoom {
	dir, isReal := l.cfg.Disk.(*osDir)
	if !isReal {
		return replica.DiskRoom{}
	}
	space, ok := MeasureSpace(dir.dir, func() int64 { return fileSize(dir.path(journalName)) + fileSize(dir.path(newJournalName)) })
	if !ok {
		return replica.DiskRoom{}
	}
	recordBytes := fileSize(dir.path(journalName))
	if written := l.Counts().Bytes; written > 0 {
		recordBytes = min(recordBytes, written) // a new file can have the space of the zeros
	}
	return space.journalRoom(recordBytes, stateBytes)
}

// journalRoom judges here whether other files have filled the disk. The room of a full disk follows the
// state's size, so the active node, which compares it with a later size, could take it for a real limit.
func (s Space) journalRoom(recordBytes, stateBytes int64) replica.DiskRoom {
	room := s.Room(maxStateBytes(s.Usable(), recordBytes, stateBytes))
	room.Crowded = room.IsFilledByOthers(stateBytes)
	return room
}

// maxStateBytes returns the size up to which a state can grow, so that a new file still fits beside the
// journal's records.
func maxStateBytes(usable, recordBytes, stateBytes int64) int64 {
	// The journal is compacted once it exceeds the state by an eighth. The rest is for the entries that
	// go to both files meanwhile.
	inTheLongRun := usable * 2 / 5

	// Until then, each byte of growth is needed twice: in the journal and in the new file.
	spare := usable - recordBytes - stateBytes
	return min(inTheLongRun, stateBytes+spare/2)
}

// fileSize returns 0 for a missing file.
func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}
