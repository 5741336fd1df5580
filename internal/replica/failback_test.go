package replica

import (
	"testing"
	"time"
)

// Under load, a standby in sync is ahead of the position in the last heartbeat, and never equal to it.
func TestFailbackWaitsOnlyWhileTheNodeIsBehind(t *testing.T) {
	for reported, want := range map[Seq]string{9: "Failback{}", 10: "Failback{}", 11: "!Failback{}"} {
		p := newHarness(t, 0, nil)
		id := p.addPeer(1, Heartbeat{Role: Active, StateComplete: true, Active: 1, ActiveEpoch: 500, Position: Position{500, reported}})
		p.deliver(id, &Chunk{ID: 1, Position: Position{500, 10}, First: true, Last: true, Events: encodeRun([]string{"clear"})})
		p.advance(p.machine.cfg.FailbackDelay + time.Second)
		p.expect(want)
	}
}
