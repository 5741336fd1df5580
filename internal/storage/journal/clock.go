package journal

import (
	"encoding/binary"
	"time"

	"holdfast/internal/replica"
)

// StampBytes is the size of the timestamp that Clock.AppendStamp writes.
const StampBytes = 8 + 16 + 8 + 8 + 1

// Clock lets another log continue a node's clock across a restart, by the same rule as the journal
// (see downtime).
type Clock struct{ readClocks func() clockStamp }

// NewClock returns a Clock that reads the system's clocks.
func NewClock() Clock { return Clock{systemClock()} }

// VirtualClock returns a Clock of a machine that never reboots, and whose time since boot is uptime.
func VirtualClock(uptime func() time.Duration) Clock {
	return Clock{func() clockStamp { return clockStamp{bootID: [16]byte{1}, uptime: uptime(), wall: time.Now()} }}
}

// AppendStamp appends the node's time and the system clocks to b: now (u64), boot ID (16 bytes),
// nanoseconds since boot (u64), nanoseconds since 1970 (u64), and whether the wall clock is
// synchronised (u8).
func (c Clock) AppendStamp(b []byte, now replica.Time) []byte {
	s := c.readClocks()
	b = append(binary.BigEndian.AppendUint64(b, uint64(now)), s.bootID[:]...)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(s.uptime)), uint64(s.wall.UnixNano()))
	if s.wallSynced {
		return append(b, 1)
	}
	return append(b, 0)
}

// Resume returns the node's time stored in timestamp b, plus the time that has certainly passed
// since.
func (c Clock) Resume(b []byte) replica.Time {
	field := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	then := clockStamp{bootID: [16]byte(b[8:]), uptime: time.Duration(field(24)), wall: time.Unix(0, field(32)), wallSynced: b[40] != 0}
	return replica.Time(field(0)).Add(downtime(then, c.readClocks()))
}
