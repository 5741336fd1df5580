package journal

import (
	"encoding/binary"
	"time"

	"holdfast/internal/replica"
)

// StampBytes is the size of a Clock's stamp.
const StampBytes = 8 + 16 + 8 + 8 + 1

// Clock lets another log continue a node's clock across a restart, by the journal's rule (see away).
type Clock struct{ read func() stamp }

// NewClock returns a Clock that reads the system's clocks.
func NewClock() Clock { return Clock{systemClock()} }

// AppendStamp appends the node's time and the system's: now u64, boot ID,
// nanoseconds since boot u64, since 1970 u64, synchronised u8.
func (c Clock) AppendStamp(b []byte, now replica.Time) []byte {
	s := c.read()
	b = append(binary.BigEndian.AppendUint64(b, uint64(now)), s.boot[:]...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(s.since)), uint64(s.wall.UnixNano()))
	if s.sure {
		return append(b, 1)
	}
	return append(b, 0)
}

// Resume returns the node's time in a stamp plus the time that has certainly passed since.
func (c Clock) Resume(b []byte) replica.Time {
	field := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	then := stamp{boot: [16]byte(b[8:]), since: time.Duration(field(24)), wall: time.Unix(0, field(32)), sure: b[40] != 0}
	return replica.Time(field(0)).Add(away(then, c.read()))
}
