// Package journal is a write-ahead log that lets a node's state survive a restart. It knows nothing
// about locks: an entry is opaque bytes, with the time and the event stream position at which it
// was made.
//
// # Compaction
//
// The journal is one file: a snapshot, followed by the entries appended since. When those entries
// have outgrown the snapshot, or space is getting short, a new file is written beside it. The Owner
// supplies a snapshot chunk by chunk, and entries appended meanwhile go to both files. Once the new
// file is complete and fsynced, it is renamed over the old one. So a crash at any time leaves one
// complete file, and appends do not wait for the snapshot to finish.
//
// Only a new file frees space, so the journal never takes the space that one needs: see compaction.go.
// The Owner must keep its state within Log.Room.
//
// A new file is also written at every start and after every error. Nothing is ever appended to a
// file after a failed write or fsync, because a later fsync may succeed without making the earlier
// data durable. It overwrites only the journal that this process has read or written: see foreign.go.
//
// # Zeros
//
// On ext4 and XFS, zeros follow the last record while the disk has ample space. A small write then changes
// no metadata, which makes its fdatasync cheaper. A power failure can leave any of that write's sectors as zeros.
//
// # Record format
//
// The framing is that of LevelDB's log: records are split into checksummed chunks within 32 KiB
// blocks, so that a reader can resynchronise after damage. One record holds the entries of one
// write:
//
//	version   1 byte
//	flags     1 byte: wall clock synchronised, snapshot complete, last node of its cluster,
//	          replies wait for a standby
//	boot      16-byte boot ID, then nanoseconds since boot, u64
//	wall      nanoseconds since 1970, u64
//	number    uvarint, 1 for the file's first record
//	synced    uvarint, number of the last record known to be durable
//	entries   each: time, epoch, seq and length as uvarints, then its bytes
//
// An unreadable last record is treated as a torn write: it is logged and discarded. A graceful
// shutdown ends the file with an empty record. If any other record is unreadable, or the snapshot
// is incomplete, Open rejects the file.
//
// # Choice of library
//
// Records are written and read by goleveldb's journal package, which is small, has no further
// dependencies, and implements a format that has been used for crash recovery since 2011. The
// alternatives fit less well: tidwall/wal has no checksums and treats a torn tail as corruption;
// hashicorp/raft-wal and etcd's wal are specific to Raft and depend on it; Pebble's record package
// does the same job but adds forty packages.
//
// The library dates from 2019, but the stored format is frozen, so it needs no updates. Replacing
// it would mean writing new crash-recovery code.
package journal
