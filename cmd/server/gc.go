package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The Raft log produces garbage steadily, so with Go's default a node would reach twice the size of
// its lock table and log. Both hold few pointers, which makes collecting a large heap cheap. A fixed
// low GOGC would collect a small heap all the time, so it falls only as the heap grows.
const (
	minGCPercent     = 15
	maxGCPercent     = 50
	garbageBytes     = 48 << 20 // the garbage allowed between those two limits
	gcAdjustInterval = 250 * time.Millisecond
)

// gcPercent returns GOGC for a live heap of that size.
func gcPercent(liveBytes uint64) int {
	return int(min(max(100*garbageBytes/max(liveBytes, 1), minGCPercent), maxGCPercent))
}

// adjustGCLoop keeps GOGC at gcPercent until ctx is canceled.
func adjustGCLoop(ctx context.Context) {
	ticker := time.NewTicker(gcAdjustInterval)
	defer ticker.Stop()
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for current := 0; ; {
		metrics.Read(live)
		if percent := gcPercent(live[0].Value.Uint64()); percent != current { // setting it stops the world
			debug.SetGCPercent(percent)
			current = percent
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
