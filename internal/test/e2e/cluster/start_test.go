//go:build linux

package cluster

import (
	"fmt"
	"testing"

	"holdfast/internal/test/harness"
)

// The first node in the peer list ends up active, in whichever order the nodes start, concurrently
// or sequentially.
func TestStartInEveryOrder(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		for _, serial := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v,one after the other=%v", order, serial), func(t *testing.T) {
				t.Parallel()
				s := newCluster(t, 3, fastFailback)
				for _, i := range order {
					s.nodes[i].start()
					if serial {
						s.nodes[i].proc.Log.AwaitLine(t, "its start", 0, func(l harness.Line) bool { return l.Field("msg") == "started" })
					}
				}
				s.awaitStable(s.nodes[0])
			})
		}
	}
}

// If the first node is missing at startup, the highest-priority running node becomes active after
// the start grace period. It fails back when the first node starts.
func TestStartWithoutTheFirst(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3, harness.DefaultFailureTimeout, fastFailback)
	s.nodes[2].start()
	s.nodes[1].start()
	s.awaitStable(s.nodes[1])
	l := startLoad(t, s, shortLease)
	s.nodes[0].start()
	s.awaitStable(s.nodes[0])
	l.finishAndCheck()
}
