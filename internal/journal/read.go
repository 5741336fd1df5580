package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/syndtr/goleveldb/leveldb/journal"

	"holdfast/internal/replica"
)

// past is what an earlier process left.
type past struct {
	records uint64 // those that count: what follows is the rest of a write that a crash broke off
	whole   bool   // the snapshot is
	now     replica.Time
	stamp   stamp // of the last record
}

// record is one as it was read. Its entries are lent until the next is.
type record struct {
	flags          byte
	stamp          stamp
	number, onDisk uint64
	entries        []byte
}

var (
	errRecord  = errors.New("a record header is truncated")
	errMissing = errors.New("records are missing that were on disk")
	errPartial = errors.New("it ends before its snapshot does")
)

// inspect reads the file and finds out how much of it counts.
func (l *Log) inspect() error {
	f, err := l.cfg.disk.Open(placedName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read journal: %w", err)
	}
	l.past, err = judge(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("journal %s is damaged: %w; restore the file, or move it away to start without its locks "+
			"(a cluster node copies them from its peers)", filepath.Join(l.cfg.Dir, placedName), err)
	}
	return nil
}

// judge reads a file to its end.
func judge(f io.Reader) (past, error) {
	var p past
	err := eachRecord(f, func(r *record) (bool, error) {
		if r.number != p.records+1 {
			if r.onDisk > p.records {
				return false, errMissing
			}
			return true, nil // written after the one that is missing, and nobody was told of either
		}
		p.records, p.stamp, p.whole = r.number, r.stamp, r.flags&flagWhole != 0
		return true, eachEntry(r.entries, func(now replica.Time, _ replica.Position, _ []byte) error {
			p.now = max(p.now, now)
			return nil
		})
	})
	if err == nil && !p.whole {
		err = errPartial
	}
	return p, err
}

// Replay calls each for the entries that an earlier process kept, in order.
// Their bytes are lent.
func (l *Log) Replay(each func(now replica.Time, at replica.Position, entry []byte) error) error {
	if l.past.records == 0 {
		return nil
	}
	f, err := l.cfg.disk.Open(placedName)
	if err != nil {
		return fmt.Errorf("read journal: %w", err)
	}
	err = eachRecord(f, func(r *record) (bool, error) {
		return r.number < l.past.records, eachEntry(r.entries, each)
	})
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("journal %s: %w", filepath.Join(l.cfg.Dir, placedName), err)
	}
	return nil
}

// eachRecord calls fn for every record that can be read, until it says no. What
// is damaged is passed over: the numbers tell.
func eachRecord(f io.Reader, fn func(*record) (more bool, err error)) error {
	in := journal.NewReader(f, nil, false, true)
	var buf bytes.Buffer
	var r record
	for {
		part, err := in.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		buf.Reset()
		if _, err := buf.ReadFrom(part); err == io.ErrUnexpectedEOF {
			continue // a piece of it is damaged
		} else if err != nil {
			return err
		}
		if err := r.decode(buf.Bytes()); err != nil {
			return err
		}
		if more, err := fn(&r); err != nil || !more {
			return err
		}
	}
}

func (r *record) decode(b []byte) error {
	if len(b) > 0 && b[0] != version {
		return fmt.Errorf("it is of version %d, but this program supports version %d", b[0], version)
	}
	if len(b) < headBytes {
		return errRecord
	}
	r.flags = b[1]
	r.stamp = stamp{
		boot: [16]byte(b[2:]), since: time.Duration(binary.BigEndian.Uint64(b[18:])),
		wall: time.Unix(0, int64(binary.BigEndian.Uint64(b[26:]))), sure: b[1]&flagSure != 0,
	}
	b = b[headBytes:]
	for _, to := range []*uint64{&r.number, &r.onDisk} {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return errRecord
		}
		*to, b = n, b[size:]
	}
	r.entries = b
	return nil
}
