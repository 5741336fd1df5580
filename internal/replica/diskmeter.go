package replica

import (
	"fmt"
	"time"
)

const (
	// slowDiskMemory is how long a disk counts as slow after a slow write.
	slowDiskMemory = 10 * time.Second

	// diskProbeInterval is the pause after which an idle node writes just to measure its disk.
	diskProbeInterval = time.Second

	// lastingTimeouts is for how many failure-detection timeouts writes must be slow to count as lasting.
	lastingTimeouts = 3
)

// DiskHealth says whether a node's writes to its journal or Raft log are slow. It is empty for a node
// that is down, runs a version that does not report it, or does not wait for its disk.
type DiskHealth string

const (
	DiskOK   DiskHealth = "ok"
	DiskSlow DiskHealth = "slow"
)

// DiskMeter judges a node's disk by the duration of its writes, in both cluster modes. A write is slow
// if it takes a tenth of the failure-detection timeout.
type DiskMeter struct {
	failureTimeout  time.Duration
	tolerance       time.Duration // slow writes do not count until they have gone on for so long
	lastWriteAt     Time          // when the last write completed
	lastOverdueAt   Time          // the last moment at which a write was overdue
	lastSlowWriteAt Time          // the same, beyond the tolerance; 0 if that never happened
	slowSince       Time          // when the current series of slow writes was noticed; 0 if there is none
	lasting         bool          // that series is more than a brief stall
}

// NewDiskMeter returns the meter of a disk that has not been written yet.
func NewDiskMeter(failureTimeout, tolerance time.Duration) DiskMeter {
	return DiskMeter{failureTimeout: failureTimeout, tolerance: tolerance}
}

func (d *DiskMeter) limit() time.Duration { return d.failureTimeout / 10 }

// Observe notes how long a write has taken, whether or not it has completed. It returns a warning if
// that makes a sound disk slow, and otherwise "".
func (d *DiskMeter) Observe(now Time, took time.Duration) (warning string) {
	if took < d.limit() {
		return ""
	}
	d.lastOverdueAt = now
	if d.slowSince == 0 {
		d.slowSince = now
	}
	if !d.IsSlow(now) && max(took, now.Sub(d.slowSince)) < d.tolerance {
		return ""
	}
	if !d.IsSlow(now) {
		warning = fmt.Sprintf("a write took more than %v", d.limit())
	}
	d.lastSlowWriteAt = now
	d.lasting = d.lasting || took >= d.failureTimeout || now.Sub(d.slowSince) >= lastingTimeouts*d.failureTimeout
	return warning
}

// Completed notes the end of a write that has been observed. A fast write ends a series of slow
// ones, unless it follows them directly: a throttled disk lets single writes through.
func (d *DiskMeter) Completed(now Time) {
	d.lastWriteAt = now
	if now.Sub(d.lastOverdueAt) >= d.limit() {
		d.slowSince, d.lasting = 0, false
	}
}

// IsSlow reports whether a write is overdue, or recently was.
func (d *DiskMeter) IsSlow(now Time) bool {
	return d.lastSlowWriteAt != 0 && now.Sub(d.lastSlowWriteAt) < slowDiskMemory
}

// IsSuspect reports whether the disk is slow, or its last write was and only further ones can tell.
func (d *DiskMeter) IsSuspect(now Time) bool {
	return d.IsSlow(now) || (d.slowSince != 0 && now.Sub(d.lastOverdueAt) < slowDiskMemory)
}

// Health returns IsSlow as it is reported.
func (d *DiskMeter) Health(now Time) DiskHealth {
	if d.IsSlow(now) {
		return DiskSlow
	}
	return DiskOK
}

// IsProvenSound reports whether the disk was measured lately, and is not slow.
func (d *DiskMeter) IsProvenSound(now Time) bool {
	return !d.IsSuspect(now) && now.Sub(d.lastWriteAt) < 2*diskProbeInterval
}

// IsIdle reports whether only a probe can keep the measurement current.
func (d *DiskMeter) IsIdle(now Time) bool { return now.Sub(d.lastWriteAt) >= diskProbeInterval }

// LastSlowWriteAt returns the last moment at which a write was overdue, or 0.
func (d *DiskMeter) LastSlowWriteAt() Time { return d.lastSlowWriteAt }
