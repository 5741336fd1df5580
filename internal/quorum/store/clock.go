package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"

	"holdfast/internal/quorum"
	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

// A quiet cluster writes no entries, so the file raft-clock keeps the time since the last one:
//
//	the stamp of that entry | a later stamp | CRC-32 of both, u32
//
// It is ignored unless it is intact and names the log's last entry. That can only lengthen a lease.

func (s *Store) clockPath() string { return s.dir + "-clock" }

// Now returns the time at which the node's clock has to start.
func (s *Store) Now() replica.Time {
	entryStamp := s.lastStamp.Load()
	if entryStamp == nil {
		return quorum.ClockStart
	}
	return s.clock.Resume(s.latestStamp(*entryStamp))
}

func (s *Store) latestStamp(entryStamp []byte) []byte {
	stored, err := os.ReadFile(s.clockPath())
	if err != nil || len(stored) < 2*journal.StampBytes {
		return entryStamp
	}
	later := stored[journal.StampBytes : 2*journal.StampBytes]
	if !bytes.Equal(stored, encodeClock(entryStamp, later)) {
		return entryStamp
	}
	return later
}

func encodeClock(entryStamp, later []byte) []byte {
	stamps := slices.Concat(entryStamp, later)
	return binary.BigEndian.AppendUint32(stamps, crc32.ChecksumIEEE(stamps))
}

// SaveClock makes the node's time durable, if the log has entries.
func (s *Store) SaveClock(now replica.Time) error {
	entryStamp := s.lastStamp.Load()
	if entryStamp == nil {
		return nil
	}
	f, err := os.OpenFile(s.clockPath(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(encodeClock(*entryStamp, s.clock.AppendStamp(nil, now)))
	return errors.Join(err, f.Sync(), f.Close())
}
