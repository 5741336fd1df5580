package link

import (
	"encoding/binary"
	"fmt"
)

const (
	lengthPrefixBytes = 4

	// sentFragmentBytes limits the payload of the WebSocket messages that a node sends, and with it how
	// long a heartbeat waits behind bulk data. With notSentBytes, that is 0.2 s at 1 Mbit/s.
	sentFragmentBytes = 8 << 10

	// maxFragmentBytes limits the payload of those that it accepts.
	maxFragmentBytes = 64 << 10

	// maxControlBytes and maxBulkBytes limit one peer message. The largest control messages are
	// Hello and Offer. A bulk message is normally at most 4 MiB plus a lineage, but below cluster
	// version 2 a key is never split across chunks, and takes 150 MB within the default limits.
	// Memory is allocated as the bytes arrive, not from the length prefix.
	maxControlBytes = 64 << 10
	maxBulkBytes    = 1 << 30

	// maxRetainedBytes is the largest buffer that is kept for reuse.
	maxRetainedBytes = 256 << 10
)

// assembler reassembles one lane's messages from fragments.
type assembler struct {
	maxMessageBytes int
	partial         []byte // the incomplete message so far, including its length prefix
}

// feed consumes a fragment and calls deliver for each message that it completes. msg is valid only
// during the call.
func (a *assembler) feed(fragment []byte, deliver func(msg []byte)) error {
	for len(fragment) > 0 {
		var head [lengthPrefixBytes]byte
		have := copy(head[:], a.partial)
		have += copy(head[have:], fragment)
		if have < lengthPrefixBytes {
			a.partial = append(a.partial, fragment...)
			return nil
		}
		n := uint64(binary.BigEndian.Uint32(head[:]))
		if n > uint64(a.maxMessageBytes) {
			return fmt.Errorf("a message of %d bytes; must be at most %d", n, a.maxMessageBytes)
		}
		fragment = a.consumeMessage(int(n)+lengthPrefixBytes, fragment, deliver)
	}
	return nil
}

// consumeMessage consumes the bytes of the current message, whose size includes the length prefix,
// and returns the rest of the fragment.
func (a *assembler) consumeMessage(size int, fragment []byte, deliver func(msg []byte)) []byte {
	missing := size - len(a.partial)
	if len(a.partial) == 0 && len(fragment) >= size { // the message is complete, so avoid the copy
		deliver(fragment[lengthPrefixBytes:size:size])
		return fragment[size:]
	}
	n := min(missing, len(fragment))
	a.partial = append(a.partial, fragment[:n]...)
	if n == missing {
		deliver(a.partial[lengthPrefixBytes:])
		a.partial = resetBuffer(a.partial)
	}
	return fragment[n:]
}

// resetBuffer empties a buffer for reuse, or drops it if it has grown too large.
func resetBuffer(b []byte) []byte {
	if cap(b) > maxRetainedBytes {
		return nil
	}
	return b[:0]
}
