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

// past describes the intact records at the start of the file that an earlier process left.
type past struct {
	records uint64
	end     int64 // offset after the last of them
	whole   bool  // they include the complete snapshot
	now     replica.Time
	stamp   stamp // of the last of them
}

// record is one as it was read. Its entries are lent until the next is.
type record struct {
	size           int
	flags          byte
	stamp          stamp
	number, onDisk uint64
	entries        []byte
}

var (
	errRecord  = errors.New("a record header is truncated")
	errMissing = errors.New("intact records follow an unreadable one")
	errPartial = errors.New("it ends before its snapshot does")
)

// inspect finds the intact records, and decides whether what follows them is a torn write or damage.
func (l *Log) inspect() error {
	err := l.read(l.past.scan)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var torn int64
	if err == nil {
		err = l.read(func(f io.Reader) (err error) {
			torn, err = l.past.checkTail(f)
			return err
		})
	}
	if err == nil && !l.past.whole {
		err = errPartial
	}
	_, unreadable := errors.AsType[*fs.PathError](err)
	switch {
	case unreadable:
		return fmt.Errorf("read journal: %w", err)
	case err != nil:
		return fmt.Errorf("journal %s is damaged: %w; restore the file, or move it away to start without its locks "+
			"(a cluster node copies them from its peers)", l.path(), err)
	case torn > 0:
		l.cfg.Log.Warn("discarding the journal's last record, which is incomplete or damaged; this is normal after a crash",
			"event", "journal", "file", l.path(), "offset", l.past.end, "bytes", torn)
	}
	return nil
}

func (l *Log) path() string { return filepath.Join(l.cfg.Dir, placedName) }

func (l *Log) read(fn func(io.Reader) error) error {
	f, err := l.cfg.disk.Open(placedName)
	if err != nil {
		return err
	}
	return errors.Join(fn(f), f.Close())
}

// scan reads records up to the first gap in their numbers.
func (p *past) scan(f io.Reader) error {
	return eachRecord(f, func(r *record) (bool, error) {
		if r.number != p.records+1 {
			return false, nil
		}
		p.records, p.stamp, p.whole = r.number, r.stamp, r.flags&flagWhole != 0
		p.end = recordEnd(p.end, int64(r.size))
		return true, eachEntry(r.entries, func(now replica.Time, _ replica.Position, _ []byte) error {
			p.now = max(p.now, now)
			return nil
		})
	})
}

// Replay calls each for the entries that an earlier process kept, in order.
// Their bytes are lent.
func (l *Log) Replay(each func(now replica.Time, at replica.Position, entry []byte) error) error {
	if l.past.records == 0 {
		return nil
	}
	err := l.read(func(f io.Reader) error {
		return eachRecord(f, func(r *record) (bool, error) {
			return r.number < l.past.records, eachEntry(r.entries, each)
		})
	})
	if err != nil {
		return fmt.Errorf("journal %s: %w", l.path(), err)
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
	r.size, r.flags = len(b), b[1]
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
