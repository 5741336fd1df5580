package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"holdfast/internal/node"
)

// Go collects garbage when the heap grows, so a server that has become idle would keep the memory
// of its peak. The daemon therefore checks periodically whether it retains far more than its locks
// and connections need.
const (
	memoryCheckInterval = 10 * time.Second
	memorySlackBytes    = 24 << 20 // excess that is not worth a collection
	bytesPerClaim       = 256      // generous estimate for one holder or waiter
	bytesPerConn        = 16 << 10
)

// runInBackground runs f in a goroutine. stop cancels its context and waits for it.
func runInBackground(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loop sync.WaitGroup
	loop.Go(func() { f(ctx) })
	return func() {
		cancel()
		loop.Wait()
	}
}

// releaseMemoryLoop periodically returns excess memory to the operating system, until ctx is
// canceled.
func releaseMemoryLoop(ctx context.Context, n *node.Node) {
	ticker := time.NewTicker(memoryCheckInterval)
	defer ticker.Stop()
	var m memoryUsage
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		st := n.Status()
		need := (st.Stats.Held+st.Stats.Waiters)*bytesPerClaim + st.Sessions*bytesPerConn
		if have := retainedBytes(); m.shouldRelease(have, need) {
			debug.FreeOSMemory() // a full collection, but fast, because little is live
			m = memoryUsage{retainedBytes(), need}
		}
	}
}

// memoryUsage is the retained bytes and the estimated need, as of the last time that memory was
// released.
type memoryUsage struct{ retained, needed int }

// shouldRelease reports whether releasing memory is worthwhile: far more is retained than needed,
// and since the last release the former has grown or the latter has halved.
func (m memoryUsage) shouldRelease(have, need int) bool {
	return have > 2*need+memorySlackBytes && (have > m.retained+memorySlackBytes || need < m.needed/2)
}

// retainedBytes returns the memory that the runtime has obtained from the operating system and not
// released.
func retainedBytes() int {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}
