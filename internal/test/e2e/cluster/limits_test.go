//go:build linux

package cluster

import (
	"testing"

	"holdfast/internal/test/harness"
)

// Limits apply only to new requests: a node with lower limits, such as under a memory limit, still
// takes over all of a peer's locks.
func TestReplicatedStateMayExceedLimits(t *testing.T) {
	t.Parallel()
	const locks = 20_000 // many snapshot chunks
	s := newCluster(t, 2, harness.DefaultFailureTimeout, "HOLDFAST_TAKEBACK_DELAY=100ms")
	small, large := s.nodes[0], s.nodes[1]
	small.setEnv("HOLDFAST_MAX_KEYS", "10")
	large.start()
	large.awaitRole("active")
	large.acquireMany("held/", locks)
	large.pause()
	small.start()
	small.awaitRole("active")
	large.resume()
	s.awaitStable(small)
	small.awaitState("all locks after the merge", func(st nodeState) bool { return st.Held == locks })

	small.stop()
	small.start()
	s.awaitStable(small)
	small.awaitState("all locks after a snapshot", func(st nodeState) bool { return st.Held == locks })
}
