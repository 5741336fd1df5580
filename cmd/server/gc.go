package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	defaultGCPercent = 100     // Go's
	minHeapBytes     = 4 << 20 // Go's smallest heap goal, which it also scales by GOGC
	gcAdjustInterval = 250 * time.Millisecond
)

// With Go's default, a few hundred HTTP locks fill a small heap, and each collection also shrinks
// the stacks that the next requests need. So a small heap may gather more garbage, unless that would
// take much of the memory limit.
const (
	smallHeapGarbageBytes = 16 << 20
	smallHeapLimitDivisor = 8
)

// The Raft log produces garbage steadily, so with Go's default a node would reach twice the size of
// its lock table and log. Both hold few pointers, which makes collecting a large heap cheap. A fixed
// low GOGC would collect a small heap all the time, so it falls only as the heap grows.
const (
	minRaftGCPercent = 15
	maxRaftGCPercent = 50
	raftGarbageBytes = 48 << 20 // the garbage allowed between those two limits
)

// gcPercent returns GOGC for a node with that much live memory and that GOMEMLIMIT.
func gcPercent(liveBytes, limitBytes uint64, raft bool) int {
	percentFor := func(garbageBytes uint64) int { return int(100 * garbageBytes / max(liveBytes, minHeapBytes)) }
	percent := defaultGCPercent
	if raft {
		percent = min(max(percentFor(raftGarbageBytes), minRaftGCPercent), maxRaftGCPercent)
	}
	return max(percent, percentFor(min(smallHeapGarbageBytes, limitBytes/smallHeapLimitDivisor)))
}

// adjustGCLoop keeps GOGC at gcPercent until ctx is canceled.
func adjustGCLoop(ctx context.Context, raft bool) {
	ticker := time.NewTicker(gcAdjustInterval)
	defer ticker.Stop()
	for current := 0; ; {
		// GOGC applies to stacks too, and with many idle connections they outweigh the heap.
		live := readRuntimeMetric("/gc/heap/live:bytes") + readRuntimeMetric("/gc/scan/stack:bytes")
		limit := readRuntimeMetric("/gc/gomemlimit:bytes")
		if percent := gcPercent(live, limit, raft); percent != current { // setting it stops the world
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

func readRuntimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
