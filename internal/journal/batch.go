package journal

import (
	"encoding/binary"
	"errors"

	"holdfast/internal/replica"
)

// batch is what waits to be written to one file.
type batch struct {
	on   bool // the file has all that came before
	buf  []byte
	now  replica.Time
	at   replica.Position // of the last entry
	last bool             // the snapshot's last piece is in it
	full bool             // it was more than maxPending, and is lost
}

const (
	// maxPending bounds what waits for a disk that does not keep up. Nothing more is
	// added then: the file is begun anew when it can be.
	maxPending = 64 << 20

	// keptPending is how much memory is kept for the next batch.
	keptPending = 4 << 20
)

var errSlow = errors.New("the disk is too slow: 64 MiB of writes are pending")

func (b *batch) add(now replica.Time, at replica.Position, head, body []byte) {
	if !b.on {
		return
	}
	if len(b.buf)+len(head)+len(body) > maxPending {
		*b = batch{full: true}
		return
	}
	b.now, b.at = now, at
	b.buf = binary.AppendUvarint(b.buf, uint64(now))
	b.buf = binary.AppendUvarint(b.buf, uint64(at.Epoch))
	b.buf = binary.AppendUvarint(b.buf, uint64(at.Seq))
	b.buf = binary.AppendUvarint(b.buf, uint64(len(head)+len(body)))
	b.buf = append(b.buf, head...)
	b.buf = append(b.buf, body...)
}

// take empties b, which stays on, and returns what was in it.
func (l *Log) take(b *batch) batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := *b
	*b = batch{on: taken.on}
	if taken.on {
		b.buf, l.spare = l.spare, nil
	}
	return taken
}

// giveBack lets the memory of a batch that was written be used again.
func (l *Log) giveBack(buf []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cap(buf) <= keptPending {
		l.spare = buf[:0]
	}
}

// eachEntry calls fn for the entries of a record. Their bytes are lent.
func eachEntry(b []byte, fn func(now replica.Time, at replica.Position, entry []byte) error) error {
	var n [4]uint64
	for len(b) > 0 {
		for i := range n {
			v, size := binary.Uvarint(b)
			if size <= 0 {
				return errEntry
			}
			n[i], b = v, b[size:]
		}
		if n[0] > 1<<62 || n[3] > uint64(len(b)) {
			return errEntry
		}
		at := replica.Position{Epoch: replica.Epoch(n[1]), Seq: replica.Seq(n[2])}
		if err := fn(replica.Time(n[0]), at, b[:n[3]:n[3]]); err != nil {
			return err
		}
		b = b[n[3]:]
	}
	return nil
}

var errEntry = errors.New("an entry is truncated")
