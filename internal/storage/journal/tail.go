package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/syndtr/goleveldb/leveldb/util"
)

// LevelDB's framing. A record is split into chunks that never cross a block boundary. A chunk's header is a checksum of
// its type and payload (4 bytes), the payload's length (2) and the type (1).
const (
	blockBytes       = 32 << 10
	chunkHeaderBytes = 7
	chunkTypeFull    = 1
	chunkTypeFirst   = 2
)

// chunkStart skips the padding at the end of a block that has no room for a header.
func chunkStart(offset int64) int64 {
	if room := blockBytes - offset%blockBytes; room < chunkHeaderBytes {
		return offset + room
	}
	return offset
}

// recordEnd returns the end offset of a record of that size that is written at offset.
func recordEnd(offset, size int64) int64 {
	for size > 0 {
		offset = chunkStart(offset)
		payload := min(size, blockBytes-offset%blockBytes-chunkHeaderBytes)
		offset, size = offset+chunkHeaderBytes+payload, size-payload
	}
	return offset
}

// checkTail returns how many bytes follow the intact records, or an error if a later record starts among them. Each record
// is fsynced before the next is written, so a crash can tear only the last. Zeros that end with a block were written
// ahead, and do not count.
//
// It tries every offset, because the library's reader skips the rest of a damaged block, and a damaged length no longer
// leads to the next chunk.
func (p *recoveredFile) checkTail(f io.Reader) (int64, error) {
	if _, err := io.CopyN(io.Discard, f, p.endOffset); err != nil {
		return 0, err
	}
	buf := make([]byte, blockBytes)
	dataEnd := p.endOffset // after the last byte that is not zero
	for offset := p.endOffset; ; {
		n, err := io.ReadFull(f, buf[:blockBytes-offset%blockBytes])
		for i := range n {
			if p.startsLaterRecord(buf[i:n], offset+int64(i)) {
				return 0, fmt.Errorf("%w at offset %d", errMissingRecord, p.endOffset)
			}
		}
		if data := bytes.TrimRight(buf[:n], "\x00"); len(data) > 0 {
			dataEnd = offset + int64(len(data))
		}
		offset += int64(n)
		switch {
		case err == io.EOF && offset%blockBytes == 0:
			return dataEnd - p.endOffset, nil
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return offset - p.endOffset, nil
		case err != nil:
			return 0, err
		}
	}
}

// startsLaterRecord reports whether b, the rest of a block from offset on, starts a record after the first unreadable one.
func (p *recoveredFile) startsLaterRecord(b []byte, offset int64) bool {
	if len(b) < chunkHeaderBytes || (b[6] != chunkTypeFull && b[6] != chunkTypeFirst) {
		return false
	}
	end := chunkHeaderBytes + int(binary.LittleEndian.Uint16(b[4:]))
	if end > len(b) || binary.LittleEndian.Uint32(b) != util.NewCRC(b[6:end]).Value() {
		return false
	}
	var r record
	if r.decode(b[chunkHeaderBytes:end]) != nil { // its header may continue in the next block
		return offset > chunkStart(p.endOffset) && (offset+int64(end))%blockBytes == 0
	}
	// The boot ID distinguishes a real record from a key whose bytes imitate one.
	return r.number > p.numRecords+1 && (p.numRecords == 0 || r.stamp.bootID == p.lastStamp.bootID)
}
