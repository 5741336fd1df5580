//go:build linux

package cluster

import "testing"

// Limits refuse new requests only: a node with lower ones, as under a memory limit, takes over all of a peer's locks.
func TestStateAboveTheLimitsIsTakenWhole(t *testing.T) {
	const locks = 20_000 // many chunks
	s := newSet(t, 2, "HOLDFAST_TAKEBACK_DELAY=100ms")
	small, large := s.nodes[0], s.nodes[1]
	small.setting("HOLDFAST_MAX_KEYS", "10")
	large.start()
	large.awaitRole("active")
	large.hold("held/", locks)
	large.pause()
	small.start()
	small.awaitRole("active")
	large.resume()
	s.settled(small)
	small.awaitState("all locks after the merge", func(is state) bool { return is.Held == locks })

	small.stop()
	small.start()
	s.settled(small)
	small.awaitState("all locks after a snapshot", func(is state) bool { return is.Held == locks })
}
