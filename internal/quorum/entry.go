package quorum

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// formatVersion begins every batch and every peer message.
const formatVersion = 1

// batch is the data of a log entry. Integers are big-endian:
//
//	version u8 | flags u8 | at u64 | epoch u64 | seq u64 | highest u64 | sum u64 |
//	length u32, events | length u32, chunk | members to the end
//
// A member is id u64 | voter u8 | length u32, name.
type batch struct {
	flags      byte
	proposedAt replica.Time     // when it was proposed, on the clock of the node that holds this copy
	position   replica.Position // position after the events
	highest    replica.Token
	checksum   uint64 // checksum of the table after the events
	events     []byte
	chunk      []byte  // part of a checkpoint, taken after the events
	members    members // set only with firstChunk
}

const (
	firstChunk = 1 << iota
	lastChunk
)

const (
	timestampOffset  = 2
	batchHeaderBytes = timestampOffset + 5*8 + 2*4
)

func (b *batch) encode() []byte {
	data := append(make([]byte, 0, batchHeaderBytes+len(b.events)+len(b.chunk)), formatVersion, b.flags)
	data = appendUints(data, uint64(b.proposedAt), uint64(b.position.Epoch), uint64(b.position.Seq), uint64(b.highest), b.checksum)
	data = appendBlob(appendBlob(data, b.events), b.chunk)
	for _, m := range b.members {
		data = appendBlob(appendBool(appendUints(data, m.id), m.voter), []byte(m.name))
	}
	return data
}

// decodeBatch returns a batch that points into data.
func decodeBatch(data []byte) (batch, error) {
	r := fieldReader{rest: data}
	r.checkVersion()
	b := batch{
		flags: r.readByte(), proposedAt: replica.Time(r.readUint64()), position: r.readPosition(), highest: replica.Token(r.readBoundedUint64()),
		checksum: r.readUint64(), events: r.readBlob(), chunk: r.readBlob(),
	}
	for len(r.rest) > 0 && r.err == nil {
		b.members = append(b.members, member{id: r.readUint64(), voter: r.readByte() != 0, name: string(r.readBlob())})
	}
	return b, r.err
}

// holdsBatch reports whether an entry is a batch, rather than a membership change or an empty entry.
func holdsBatch(entry *pb.Entry) bool {
	return entry.GetType() == pb.EntryNormal && len(entry.Data) > 0
}

// CheckEntry decodes an entry of the log, and passes its encoded events to check.
func CheckEntry(entry *pb.Entry, check func(run []byte) error) error {
	if !holdsBatch(entry) {
		return nil
	}
	b, err := decodeBatch(entry.Data)
	if err != nil {
		return err
	}
	return cmp.Or(check(b.events), check(b.chunk))
}

// shiftTime moves an entry's timestamp to a clock that is ahead by offset.
func shiftTime(entry *pb.Entry, offset replica.Time) {
	if holdsBatch(entry) && len(entry.Data) >= batchHeaderBytes {
		field := entry.Data[timestampOffset:]
		at := replica.Time(binary.BigEndian.Uint64(field)) + offset
		binary.BigEndian.PutUint64(field, uint64(max(at, 1)))
	}
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

func appendBlob(b, blob []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(blob))), blob...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// fieldReader decodes the fields of a batch or peer message. After an error it returns zeros.
type fieldReader struct {
	rest []byte
	err  error
}

func (r *fieldReader) readBytes(n uint32) []byte {
	if r.err == nil && uint64(len(r.rest)) < uint64(n) {
		r.err = errors.New("truncated data")
	}
	if r.err != nil {
		return make([]byte, min(n, 8))
	}
	field := r.rest[:n]
	r.rest = r.rest[n:]
	return field
}

func (r *fieldReader) readByte() byte     { return r.readBytes(1)[0] }
func (r *fieldReader) readUint64() uint64 { return binary.BigEndian.Uint64(r.readBytes(8)) }
func (r *fieldReader) readBlob() []byte   { return r.readBytes(binary.BigEndian.Uint32(r.readBytes(4))) }

func (r *fieldReader) readBoundedUint64() uint64 {
	n := r.readUint64()
	if n >= replica.MaxPeerValue {
		r.err = fmt.Errorf("number %d is out of range", n)
	}
	return n
}

func (r *fieldReader) readPosition() replica.Position {
	return replica.Position{Epoch: replica.Epoch(r.readBoundedUint64()), Seq: replica.Seq(r.readBoundedUint64())}
}

func (r *fieldReader) checkVersion() {
	if v := r.readByte(); r.err == nil && v != formatVersion {
		r.err = fmt.Errorf("unknown format version %d", v)
	}
}
