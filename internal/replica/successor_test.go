package replica

import (
	"testing"
	"time"

	"holdfast/internal/base/membership"
)

func wrongAddresses(names ...string) Notice {
	return Notice{Report: membership.Report{WrongAddresses: names}}
}

// newLastActiveHarness returns n2 as the active node, and the links to n0 and n1, which are in sync.
func newLastActiveHarness(t *testing.T) (*harness, [2]LinkID) {
	p := newHarness(t, 2, nil)
	p.advance(p.machine.cfg.StartGrace + time.Second)
	p.expect("To:active")
	var links [2]LinkID
	for r := range links {
		links[r] = p.addPeer(Rank(r), Heartbeat{Role: Standby, StateComplete: true, Synced: true, Active: 2, ActiveEpoch: p.epoch, Position: p.machine.pos})
		p.deliver(links[r], &Follow{ID: 1, Position: p.machine.pos, StateComplete: true})
		p.deliver(links[r], &Ack{ID: 1, Position: p.machine.pos})
	}
	p.takeOutput()
	return p, links
}

func TestNodeWithAWrongAddressIsTheLastChoice(t *testing.T) {
	stop := func(p *harness, _ [2]LinkID) { p.feed(StopRequested{}) }
	failbackTo := func(r Rank) func(*harness, [2]LinkID) {
		return func(p *harness, links [2]LinkID) { p.deliver(links[r], &Failback{}) }
	}
	slowDisk := func(p *harness, _ [2]LinkID) { p.feed(DiskSampled{Took: 2 * time.Second}) }
	for name, c := range map[string]struct {
		ours, n1s Notice
		n1sDisk   DiskHealth
		cause     func(*harness, [2]LinkID)
		want      Rank
	}{
		"every address works":            {cause: stop, want: 0},
		"this node knows":                {ours: wrongAddresses("n0"), cause: stop, want: 1},
		"a standby knows":                {n1s: wrongAddresses("n0"), cause: stop, want: 1},
		"the other disk is slow":         {ours: wrongAddresses("n0"), n1sDisk: DiskSlow, cause: stop, want: 1},
		"no address works":               {ours: wrongAddresses("n0", "n1"), cause: stop, want: 0},
		"a failback":                     {cause: failbackTo(0), want: 0},
		"its failback":                   {ours: wrongAddresses("n0"), cause: failbackTo(0), want: Nobody},
		"the failback of a lower node":   {ours: wrongAddresses("n0"), cause: failbackTo(1), want: 1},
		"a slow disk":                    {ours: wrongAddresses("n0"), cause: slowDisk, want: 1},
		"a slow disk is the lesser evil": {ours: wrongAddresses("n0", "n1"), cause: slowDisk, want: Nobody},
		"an operator names it":           {ours: wrongAddresses("n0"), cause: func(p *harness, _ [2]LinkID) { p.feed(SwitchoverRequested{To: 0}) }, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			p, links := newLastActiveHarness(t)
			p.machine.SetNotice(c.ours)
			n1 := p.heartbeats[links[1]]
			n1.Notice, n1.Disk = c.n1s, c.n1sDisk
			p.setHeartbeat(links[1], n1)
			c.cause(p, links)
			p.advance(100 * time.Millisecond)
			if got := p.machine.switchover.target; got != c.want {
				t.Errorf("the target is %d, want %d", got, c.want)
			}
		})
	}
}

func TestWrongAddressIsForgottenWithTheNodeThatReportedIt(t *testing.T) {
	p, links := newLastActiveHarness(t)
	n1 := p.heartbeats[links[1]]
	n1.Notice = wrongAddresses("n0")
	p.setHeartbeat(links[1], n1)
	p.silent[links[1]] = true
	p.advance(2 * p.machine.cfg.FailureTimeout)
	p.deliver(links[0], &Failback{})
	p.expect("Prepare{")
}

func TestNodeAsksForFailbackOnlyOnceItsAddressWorks(t *testing.T) {
	p := newHarness(t, 0, nil)
	active := Heartbeat{Role: Active, StateComplete: true, Active: 1, ActiveEpoch: 500, Position: Position{500, 10}, Notice: wrongAddresses("n0")}
	id := p.addPeer(1, active)
	p.deliver(id, &Chunk{ID: 1, Position: active.Position, First: true, Last: true, Events: encodeRun([]string{"clear"})})
	p.advance(2 * p.machine.cfg.FailbackDelay)
	p.expect("!Failback{}")
	active.Notice = Notice{}
	p.setHeartbeat(id, active)
	p.advance(time.Second)
	p.expect("Failback{}")
}
