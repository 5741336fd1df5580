// Package store keeps a node's Raft log in etcd's write-ahead log, in raft/ of the
// data directory.
//
// The WAL's metadata is JSON: format version, node name, cluster ID and member ID.
// Snapshot records mark where a checkpoint begins; there are no snapshot files. The
// data of every entry ends with a trailer:
//
//	marker u64 (cluster ID xor member ID) | number of the write u64 | journal.Clock stamp
//
// The stamp lets a restart continue the clock. Marker and number tell a torn last
// write, which is repaired, from damage to data that was acknowledged.
package store

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"holdfast/internal/journal"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
)

const (
	formatVersion = 1
	trailerBytes  = 16 + journal.StampBytes
)

// Two segments are preallocated; the library's default would make that 128 MB.
func init() { wal.SegmentSizeBytes = 16 << 20 }

// quiet replaces the library's log: what matters comes back as an error.
var quiet = zap.NewNop()

type metadata struct {
	Version int    `json:"version"`
	Node    string `json:"node"`
	Cluster uint64 `json:"cluster"`
	Member  uint64 `json:"member"`
}

func (m *metadata) marker() []byte { return binary.BigEndian.AppendUint64(nil, m.Cluster^m.Member) }

// Store is an open log. It is not safe for concurrent use.
type Store struct {
	dir    string
	meta   metadata
	clock  journal.Clock
	wal    *wal.WAL      // nil until the identity is saved
	state  *pb.HardState // as last saved
	writes uint64        // number of the last write with entries
	data   []byte        // of that write; reused

	// Found by Open.
	last     uint64 // index at which the log ends
	commit   uint64 // as last read
	snapshot uint64 // index of a leader's snapshot in the write being read; 0 = none
	stamp    []byte // of the last entry
	complete uint64 // the last write that was read to its end
	crc      uint32 // at the end of the previous segment

	snapshots []*walpb.Snapshot // all that were read; one counts once the commit index covers it
}

// Dir returns the directory of the log.
func Dir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// Exists reports whether a data directory holds a Raft log, or may.
func Exists(dataDir string) bool {
	files, err := os.ReadDir(Dir(dataDir))
	return len(files) > 0 || errors.Is(err, os.ErrPermission)
}

// Now returns the time at which the node's clock has to start.
func (s *Store) Now() replica.Time {
	if s.stamp == nil {
		return quorum.ClockStart
	}
	return s.clock.Resume(s.stamp)
}

// Save makes a write durable. After an error the store can only be closed.
func (s *Store) Save(p *quorum.Persist) error {
	if s.wal == nil {
		if err := s.create(p.Identity); err != nil {
			return err
		}
	}
	if p.Snapshot != nil {
		if err := s.saveSnapshot(p.Snapshot, p.State); err != nil {
			return err
		}
	}
	synced := raft.MustSync(p.State, s.state, len(p.Entries)) // the library does not sync for a commit index alone
	s.state = p.State
	if err := s.wal.Save(p.State, s.withTrailers(p)); err != nil {
		return err
	}
	if p.Checkpoint == nil {
		if synced {
			return nil
		}
		return s.wal.Sync()
	}
	if err := s.wal.SaveSnapshot(record(p.Checkpoint)); err != nil { // syncs the commit index too
		return err
	}
	return s.removeSegments(p.Checkpoint.GetIndex())
}

func (s *Store) create(id quorum.Identity) error {
	// The library would delete whatever has that name.
	if err := syscall.Rmdir(s.dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s must be absent or an empty directory, not a link or a mount point: %w", s.dir, err)
	}
	s.meta.Cluster, s.meta.Member = id.Cluster, id.Member
	meta, err := json.Marshal(s.meta)
	if err == nil {
		s.wal, err = wal.Create(quiet, s.dir, meta)
	}
	return err
}

// saveSnapshot restarts the log. The record counts only once the commit index
// covers it, and entries that follow it cannot be read before then.
func (s *Store) saveSnapshot(snap *pb.SnapshotMetadata, state *pb.HardState) error {
	if err := s.wal.SaveSnapshot(record(snap)); err != nil {
		return err
	}
	s.state = &pb.HardState{Term: state.Term, Vote: state.Vote, Commit: snap.Index}
	if err := s.wal.Save(s.state, nil); err != nil {
		return err
	}
	if err := s.wal.Sync(); err != nil {
		return err
	}
	return s.removeSegments(snap.GetIndex())
}

func record(snap *pb.SnapshotMetadata) *walpb.Snapshot {
	return &walpb.Snapshot{Index: snap.Index, Term: snap.Term, ConfState: snap.ConfState}
}

func (s *Store) withTrailers(p *quorum.Persist) []*pb.Entry {
	if len(p.Entries) == 0 {
		return nil
	}
	s.writes++
	trailer := s.clock.AppendStamp(binary.BigEndian.AppendUint64(s.meta.marker(), s.writes), p.Now)
	entries := make([]*pb.Entry, len(p.Entries))
	s.data = s.data[:0]
	for i, e := range p.Entries {
		start := len(s.data)
		s.data = append(append(s.data, e.Data...), trailer...)
		entries[i] = &pb.Entry{Term: e.Term, Index: e.Index, Type: e.Type, Data: s.data[start:]}
	}
	return entries
}

// removeSegments deletes the files that are not needed to read from index on,
// oldest first: those that the library no longer keeps locked.
func (s *Store) removeSegments(index uint64) error {
	if err := s.wal.ReleaseLockTo(index); err != nil {
		return err
	}
	segments, err := s.segments()
	if err != nil {
		return err
	}
	for _, path := range segments {
		f, err := fileutil.TryLockFile(path, os.O_WRONLY, fileutil.PrivateFileMode)
		if errors.Is(err, fileutil.ErrLocked) {
			break
		}
		if err == nil {
			err = errors.Join(f.Close(), os.Remove(path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) segments() ([]string, error) {
	names, err := fileutil.ReadDir(s.dir, fileutil.WithExt(".wal"))
	for i, name := range names {
		names[i] = filepath.Join(s.dir, name)
	}
	return names, err
}

// Close closes the log.
func (s *Store) Close() error {
	if s.wal == nil {
		return nil
	}
	return s.wal.Close()
}
