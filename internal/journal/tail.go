package journal

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/syndtr/goleveldb/leveldb/util"
)

// LevelDB's framing. A record is split into chunks that never cross a block boundary. A chunk's header is a checksum of
// its type and payload (4 bytes), the payload's length (2) and the type (1).
const (
	blockBytes  = 32 << 10
	chunkHeader = 7
	chunkFull   = 1
	chunkFirst  = 2
)

// chunkStart skips the padding at the end of a block that has no room for a header.
func chunkStart(offset int64) int64 {
	if room := blockBytes - offset%blockBytes; room < chunkHeader {
		return offset + room
	}
	return offset
}

// recordEnd returns where a record of that size ends if it is written at offset.
func recordEnd(offset, size int64) int64 {
	for size > 0 {
		offset = chunkStart(offset)
		payload := min(size, blockBytes-offset%blockBytes-chunkHeader)
		offset, size = offset+chunkHeader+payload, size-payload
	}
	return offset
}

// checkTail returns how many bytes follow the intact records, or an error if a later record starts among them. Each record
// is fsynced before the next is written, so a crash can tear only the last.
//
// It tries every offset, because the library's reader skips the rest of a damaged block, and a damaged length no longer
// leads to the next chunk.
func (p *past) checkTail(f io.Reader) (int64, error) {
	if _, err := io.CopyN(io.Discard, f, p.end); err != nil {
		return 0, err
	}
	buf := make([]byte, blockBytes)
	for offset := p.end; ; {
		n, err := io.ReadFull(f, buf[:blockBytes-offset%blockBytes])
		for i := range n {
			if p.startsLaterRecord(buf[i:n], offset+int64(i)) {
				return 0, fmt.Errorf("%w at offset %d", errMissing, p.end)
			}
		}
		offset += int64(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return offset - p.end, nil
		} else if err != nil {
			return 0, err
		}
	}
}

// startsLaterRecord reports whether b, the rest of a block from offset on, starts a record after the first unreadable one.
func (p *past) startsLaterRecord(b []byte, offset int64) bool {
	if len(b) < chunkHeader || b[6] != chunkFull && b[6] != chunkFirst {
		return false
	}
	end := chunkHeader + int(binary.LittleEndian.Uint16(b[4:]))
	if end > len(b) || binary.LittleEndian.Uint32(b) != util.NewCRC(b[6:end]).Value() {
		return false
	}
	var r record
	if r.decode(b[chunkHeader:end]) != nil { // its header may continue in the next block
		return offset > chunkStart(p.end) && (offset+int64(end))%blockBytes == 0
	}
	// The boot ID tells a real record from a key that imitates one.
	return r.number > p.records+1 && (p.records == 0 || r.stamp.boot == p.stamp.boot)
}
