package journal

import (
	"encoding/hex"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// systemClock returns a function that reads the system clocks. A clock that cannot be read is
// reported as unknown.
func systemClock() func() clockStamp {
	boot := readBootID()
	return func() clockStamp {
		s := clockStamp{bootID: boot, wall: time.Now()}
		var t unix.Timespec
		if unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) != nil {
			return clockStamp{wall: s.wall}
		}
		s.uptime = time.Duration(t.Nano())
		state, err := unix.Adjtimex(&unix.Timex{}) // a zero Timex only queries the state
		s.wallSynced = err == nil && state != unix.TIME_ERROR
		return s
	}
}

func readBootID() (id [16]byte) {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return id
	}
	bytes, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(string(text)), "-", ""))
	if err == nil && len(bytes) == len(id) {
		copy(id[:], bytes)
	}
	return id
}
