package wire

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// needMore is the key length that checkHeader returns while the header or key is incomplete.
const needMore = -1

// maxBodyBytes is the room for the key and fields in the largest frame.
const maxBodyBytes = MaxFrameBytes - MinFrameBytes

// checkHeader validates the header and key of the frame at the start of b, and returns the key's
// length. It reports each error as early as possible: a bad length after 4 bytes, a bad key length
// after 12, a bad key once the key has arrived. The result does not depend on how the stream was
// split into packets.
func checkHeader(b []byte) (keyLen int, err error) {
	if len(b) < 4 {
		return needMore, nil
	}
	length := binary.BigEndian.Uint32(b)
	if length < MinFrameBytes || length > MaxFrameBytes {
		return 0, &FrameError{Op: OpError, Detail: fmt.Sprintf("frame length %d: must be %d to %d bytes", length, MinFrameBytes, MaxFrameBytes)}
	}
	if len(b) < HeaderBytes {
		return needMore, nil
	}
	k := int(binary.BigEndian.Uint16(b[6:]))
	if k > MaxKeyBytes {
		return 0, newFrameError(b, nil, "key length %d: at most %d bytes", k, MaxKeyBytes)
	}
	if k > int(length)-MinFrameBytes {
		return 0, newFrameError(b, nil, "key length %d: the frame has only %d bytes after its header", k, length-MinFrameBytes)
	}
	if len(b)-HeaderBytes < k {
		return needMore, nil
	}
	if key := b[HeaderBytes : HeaderBytes+k]; !isText(key) {
		return 0, newFrameError(b, nil, "key: %s; must be valid UTF-8 without control characters", describeBadText(key))
	}
	return k, nil
}

// newFrameError returns the error for a frame whose header could be read.
func newFrameError(b, key []byte, format string, args ...any) error {
	return &FrameError{
		Op:     Op(b[4]),
		ID:     binary.BigEndian.Uint32(b[8:]),
		Key:    key,
		Detail: fmt.Sprintf(format, args...),
	}
}

// frameEnd returns the size of the frame at the start of b, whose header must have been checked.
func frameEnd(b []byte) int { return 4 + int(binary.BigEndian.Uint32(b)) }

// keyOf returns the key of the frame at the start of b, nil if it has none.
// The capacity ends with the key, so that an append cannot write into the frame.
func keyOf(b []byte, k int) []byte {
	if k == 0 {
		return nil
	}
	return b[HeaderBytes : HeaderBytes+k : HeaderBytes+k]
}

// readStr splits a length-prefixed string off the start of f. ok is false if f is too short.
func readStr(f []byte) (s, rest []byte, ok bool) {
	if len(f) < 2 {
		return nil, nil, false
	}
	n := int(binary.BigEndian.Uint16(f))
	if len(f)-2 < n {
		return nil, nil, false
	}
	return f[2 : 2+n : 2+n], f[2+n:], true
}

// putStr writes s with its length prefix to the start of f, which must be long enough, and returns
// the rest of f.
func putStr(f, s []byte) []byte {
	binary.BigEndian.PutUint16(f, uint16(len(s)))
	return f[2+copy(f[2:], s):]
}

// appendFrame appends a header, the key and room for the fields. It returns the extended buffer,
// and the fields for the caller to fill in.
func appendFrame(dst []byte, op Op, flagsOrStatus byte, id uint32, key []byte, fieldBytes int) (all, fields []byte) {
	k := len(key)
	if k > MaxKeyBytes || k+fieldBytes > maxBodyBytes {
		panic(fmt.Sprintf("wire: %v with a key of %d and fields of %d bytes: at most %d, and %d in all",
			op, k, fieldBytes, MaxKeyBytes, maxBodyBytes))
	}
	size := HeaderBytes + k + fieldBytes
	all = slices.Grow(dst, size)[:len(dst)+HeaderBytes]
	header := (*[HeaderBytes]byte)(all[len(dst):]) // one bounds check for all its fields
	binary.BigEndian.PutUint32(header[:], uint32(size-4))
	header[4] = byte(op)
	header[5] = flagsOrStatus
	binary.BigEndian.PutUint16(header[6:], uint16(k))
	binary.BigEndian.PutUint32(header[8:], id)
	all = append(all, key...)
	end := len(all) + fieldBytes
	return all[:end], all[len(all):end]
}
