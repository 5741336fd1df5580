package replica

import (
	"testing"
	"time"
)

func TestProbeAsksOnePeerForOneResponse(t *testing.T) {
	h, id := newStandbyHarness(t)
	h.advance(300 * time.Millisecond)
	asked := func(now Time, in Input) (links []LinkID) {
		var act Actions
		h.machine.Step(now, in, &act)
		for _, a := range act.List {
			send, _ := a.(Send)
			if heartbeat, ok := send.Msg.(*Heartbeat); ok && heartbeat.Ask {
				links = append(links, send.Link)
			}
		}
		return links
	}
	if got := asked(h.machine.now, Probe{Link: id}); len(got) != 1 || got[0] != id {
		t.Errorf("asked on the links %v, want %d", got, id)
	}
	if got := asked(h.machine.now.Add(h.machine.cfg.Heartbeat), Tick{}); len(got) > 0 {
		t.Errorf("the next heartbeats ask on the links %v", got)
	}
}
