package replica

import (
	"testing"
	"time"
)

func TestEarliestFoundingIdentifiesTheCluster(t *testing.T) {
	p := newHarness(t, 0, nil)
	if id := p.machine.Founding().By; id != 0 {
		t.Fatalf("a joining node has cluster ID %d", id)
	}
	p.advance(10 * time.Second) // alone, it becomes active
	own := p.machine.founding
	link := p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody})
	for _, step := range []struct {
		heard Founding
		want  Incarnation
	}{
		{Founding{}, 100}, // as from an older release
		{Founding{own.Wall + 1, 7}, 100},
		{Founding{own.Wall, 101}, 100},
		{Founding{own.Wall, 99}, 99},
		{Founding{own.Wall - 1, 500}, 500},
	} {
		p.setHeartbeat(link, Heartbeat{Role: Joining, Active: Nobody, Founding: step.heard})
		if got := p.machine.Founding().By; got != step.want {
			t.Errorf("after %+v the cluster ID is %d, want %d", step.heard, got, step.want)
		}
	}
}

// Otherwise a restarted node whose clock is behind would replace the cluster's identity.
func TestPromotionKeepsTheClusterID(t *testing.T) {
	p := newHarness(t, 0, nil)
	link := p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody, Founding: Founding{Wall: time.Minute.Milliseconds(), By: 7}})
	p.silent[link] = true
	p.advance(10 * time.Second)
	if role, id := p.machine.Role(), p.machine.Founding().By; role != Active || id != 7 {
		t.Errorf("role %v, cluster ID %d", role, id)
	}
}
