package web

import (
	"encoding/base64"
	"encoding/binary"
	"errors"

	"holdfast/internal/locks"
	"holdfast/internal/web/order"
	"holdfast/internal/web/params"
)

// cursor marks the end of a page of /v1/locks by the sort key of its last row. Unlike an offset, it
// neither repeats nor skips rows when other keys are added or removed.
type cursor struct {
	column string
	desc   bool
	epoch  locks.Token // of the listing; times are comparable only within one epoch
	index  uint64      // see listIndex; 0 if the listing has none
	order.Position
}

// String encodes c as the opaque next_cursor value.
func (c cursor) String() string {
	var order byte
	if c.desc {
		order = 1
	}
	b := appendText(nil, c.column)
	b = append(b, order)
	b = binary.AppendUvarint(b, uint64(c.epoch))
	b = binary.AppendVarint(b, c.Number)
	b = appendText(b, c.Text)
	b = appendText(b, c.Key)
	if c.index != 0 {
		b = binary.AppendUvarint(b, c.index)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// parseCursor decodes the result of cursor.String.
func parseCursor(v params.Value) (cursor, error) {
	s, err := params.String(v)
	if err != nil {
		return cursor{}, err
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	r := cursorReader{rest: b, failed: err != nil}
	c := cursor{column: r.readText(), desc: r.readUint8() == 1, epoch: locks.Token(r.readUvarint()),
		Position: order.Position{Number: r.readVarint(), Text: r.readText(), Key: r.readText()}}
	if len(r.rest) > 0 {
		c.index = r.readUvarint()
	}
	if r.failed || c.String() != s {
		return cursor{}, errors.New("is not a valid cursor")
	}
	return c, nil
}

// cursorReader consumes fields from rest. failed is set, and stays set, once a read runs past the
// end.
type cursorReader struct {
	rest   []byte
	failed bool
}

func (r *cursorReader) readBytes(n uint64) []byte {
	if r.failed || n > uint64(len(r.rest)) {
		r.failed = true
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *cursorReader) readUint8() byte {
	if b := r.readBytes(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

func (r *cursorReader) readText() string { return string(r.readBytes(r.readUvarint())) }

func (r *cursorReader) readUvarint() uint64 {
	n, size := binary.Uvarint(r.rest)
	r.failed = r.failed || size <= 0
	r.readBytes(uint64(max(size, 0)))
	return n
}

func (r *cursorReader) readVarint() int64 {
	n, size := binary.Varint(r.rest)
	r.failed = r.failed || size <= 0
	r.readBytes(uint64(max(size, 0)))
	return n
}
