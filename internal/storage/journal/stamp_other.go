//go:build !linux

package journal

import "time"

// systemClock reports only an unsynchronised wall clock on this platform, so downtime is 0 and
// leases resume with their remaining time.
func systemClock() func() clockStamp {
	return func() clockStamp { return clockStamp{wall: time.Now()} }
}
