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
	if s.lastStamp == nil {
		return quorum.ClockStart
	}
	return s.clock.Resume(s.latestStamp())
}

func (s *Store) latestStamp() []byte {
	stored, err := os.ReadFile(s.clockPath())
	if err != nil || len(stored) < 2*journal.StampBytes {
		return s.lastStamp
	}
	later := stored[journal.StampBytes : 2*journal.StampBytes]
	if !bytes.Equal(stored, s.encodeClock(later)) {
		return s.lastStamp
	}
	return later
}

func (s *Store) encodeClock(later []byte) []byte {
	stamps := slices.Concat(s.lastStamp, later)
	return binary.BigEndian.AppendUint32(stamps, crc32.ChecksumIEEE(stamps))
}

// SaveClock makes the node's time durable, if the log has entries.
func (s *Store) SaveClock(now replica.Time) error {
	if s.lastStamp == nil {
		return nil
	}
	f, err := os.OpenFile(s.clockPath(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(s.encodeClock(s.clock.AppendStamp(nil, now)))
	return errors.Join(err, f.Sync(), f.Close())
}
