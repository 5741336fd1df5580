package journal

import "time"

// stamp is what the clocks said when something was written.
type stamp struct {
	boot  [16]byte      // names the time since the system was started; zero: unknown, as where /proc is hidden
	since time.Duration // how long ago that was, sleep included
	wall  time.Time
	sure  bool // the system says that its wall clock is synchronised
}

// longestAway bounds what a start counts: no lease and no wait is longer (2^32
// milliseconds), so after it nothing stands any more.
const longestAway = 1200 * time.Hour

// wallClockSkew is how far two synchronised wall clocks may differ.
const wallClockSkew = time.Second

// away returns how much time has certainly passed between two stamps. Leases and
// waits are shortened by it, so it must never be too long. If it is too short, a
// lease is prolonged by at most its remainder.
//
// Within one boot the boot clock decides, because nobody can set it. With another
// boot ID the data may have moved to another machine, whose uptime says nothing.
// Then only wall clocks count, and only if both were synchronised.
func away(then, now stamp) (d time.Duration) {
	switch {
	case then.boot == now.boot && then.boot != [16]byte{}:
		d = now.since - then.since
	case then.sure && now.sure:
		d = now.wall.Add(-wallClockSkew).Sub(then.wall)
	}
	return min(max(d, 0), longestAway)
}
