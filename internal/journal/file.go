package journal

import (
	"encoding/binary"
	"io"

	"github.com/syndtr/goleveldb/leveldb/journal"
)

const version = 1

// Flags of a record.
const (
	flagSure  = 1 << iota // of the stamp
	flagWhole             // the snapshot is whole with this record, or was before
)

// headBytes is the part of a record's head that has a fixed length.
const headBytes = 2 + 16 + 8 + 8

// file is one that is being written.
type file struct {
	f      writable
	w      *journal.Writer
	number uint64 // of the last record
	onDisk uint64 // of the last one that is known to be
	whole  bool
	bytes  int64 // written
	synced int64 // of those, known to be on disk
	first  int64 // of those, the snapshot
	head   []byte
	stamp  stamp // of the last record
}

func newFile(f writable) *file {
	out := &file{f: f}
	out.w = journal.NewWriter(out)
	return out
}

// Write counts what the library writes.
func (f *file) Write(p []byte) (int, error) {
	n, err := f.f.Write(p)
	f.bytes += int64(n)
	return n, err
}

// write writes a batch as one record. It is on disk after sync.
func (f *file) write(b *batch, s stamp) error {
	f.number++
	f.stamp = s
	f.whole = f.whole || b.last
	f.head = appendHead(f.head[:0], f, s)
	rec, err := f.w.Next()
	if err != nil {
		return err
	}
	for _, part := range [][]byte{f.head, b.buf} {
		if _, err := rec.Write(part); err != nil {
			return err
		}
	}
	return f.w.Flush()
}

func appendHead(h []byte, f *file, s stamp) []byte {
	flags := byte(0)
	if s.sure {
		flags |= flagSure
	}
	if f.whole {
		flags |= flagWhole
	}
	h = append(h, version, flags)
	h = append(h, s.boot[:]...)
	h = binary.BigEndian.AppendUint64(h, uint64(s.since))
	h = binary.BigEndian.AppendUint64(h, uint64(s.wall.UnixNano()))
	h = binary.AppendUvarint(h, f.number)
	return binary.AppendUvarint(h, f.onDisk)
}

func (f *file) sync() error {
	if err := f.f.Sync(); err != nil {
		return err
	}
	f.onDisk, f.synced = f.number, f.bytes
	return nil
}

// seal appends an empty record, so that damage to the last real one cannot pass for a torn write. It repeats that record's
// stamp, which belongs to the time of the last entry.
func (f *file) seal() error {
	if err := f.write(&batch{}, f.stamp); err != nil {
		return err
	}
	return f.sync()
}

// writable is a file as far as it is written.
type writable interface {
	io.WriteCloser
	Sync() error
}
