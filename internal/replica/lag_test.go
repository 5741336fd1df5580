package replica

import (
	"strings"
	"testing"
	"time"
)

// laggingPair is an active node with Config.Ack, and the link to its only standby, n2.
type laggingPair struct {
	*harness
	link     LinkID
	streamID uint64
}

// testEventBytes is the size of each event that a laggingPair appends, header included.
const testEventBytes = 100

func newLaggingPair(t *testing.T) *laggingPair {
	h, id := newActiveHarness(t, func(c *Config) { c.Ack, c.LogBytes = true, 1<<17 })
	return &laggingPair{h, id, 1}
}

func (p *laggingPair) appendEvents(n int) {
	for range n {
		p.feed(Events{Run: AppendEvent(nil, make([]byte, testEventBytes-EventHeaderSize)), Count: 1})
	}
}

func (p *laggingPair) pull(events int) { p.feed(Pull{Link: p.link, Max: events * testEventBytes}) }

// acknowledge acknowledges all but the last events.
func (p *laggingPair) acknowledge(missing Seq) {
	p.deliver(p.link, &Ack{ID: p.streamID, Position: Position{p.machine.pos.Epoch, p.machine.pos.Seq - missing}})
}

// returnAfter stops the standby, and starts it again when it has missed that many events.
func (p *laggingPair) returnAfter(events int) {
	had, heartbeat := p.machine.pos, p.heartbeats[p.link]
	p.feed(LinkDown{Link: p.link})
	p.feed(DialFailed{Peer: 2, Refused: true})
	p.appendEvents(events)
	p.link = p.addPeer(2, heartbeat)
	p.follow(had)
	p.acknowledge(Seq(events))
	p.takeOutput()
}

func (p *laggingPair) follow(from Position) {
	p.streamID++
	p.deliver(p.link, &Follow{ID: p.streamID, Position: from, StateComplete: true})
}

func (p *laggingPair) expectInSync(want bool) {
	p.t.Helper()
	if got := p.machine.Status().Peers[1]; got.Synced != want {
		p.t.Errorf("in sync: got %v with a lag of %v, want %v", got.Synced, got.Lag, want)
	}
}

func TestLaggingStandbyIsAwaitedButNotInSync(t *testing.T) {
	p := newLaggingPair(t)
	for i := range Seq(30) { // a steady lag of 700 ms
		p.appendEvents(1)
		p.advance(100 * time.Millisecond)
		p.acknowledge(min(i+1, 7))
		p.expectInSync(true)
	}
	p.advance(500 * time.Millisecond)
	p.acknowledge(6)
	p.expectInSync(false)

	p.takeOutput()
	p.appendEvents(1)
	p.advance(time.Minute)
	p.expect("!ReleaseGate")
	p.acknowledge(0)
	p.expect("ReleaseGate")
	p.expectInSync(true)
}

func TestLaggingStandbyIsAwaitedOnANewLink(t *testing.T) {
	p := newLaggingPair(t)
	had := p.machine.pos
	p.appendEvents(50)
	p.feed(LinkDown{Link: p.link})
	p.link = p.addPeer(2, p.heartbeats[p.link])
	p.follow(had)
	p.acknowledge(50)
	p.advance(time.Minute)
	p.expect("!ReleaseGate")
	p.expectInSync(false)
}

func TestStandbyThatFallsOutOfTheLogIsAwaited(t *testing.T) {
	for name, end := range map[string]func(*laggingPair){
		"until it has a snapshot": func(p *laggingPair) { p.pull(1); p.acknowledge(0) },
		"or is down":              func(p *laggingPair) { p.silent[p.link] = true; p.advance(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newLaggingPair(t)
			had := p.machine.pos
			p.appendEvents(1400)
			p.pull(1)
			p.expect("Lost{")
			p.follow(had)
			p.advance(time.Minute)
			p.expect("!ReleaseGate")
			end(p)
			p.expect("ReleaseGate")
		})
	}
}

func TestNodeRespondsAloneUntilTheBacklogIsSent(t *testing.T) {
	p := newLaggingPair(t)
	p.returnAfter(50)
	for missing := Seq(50); missing > 10; missing -= 9 {
		p.pull(10)
		p.acknowledge(missing - 10)
		p.takeOutput()
		p.appendEvents(1)
		p.expect("ReleaseGate", "!Backpressure")
		p.expectInSync(false)
	}
	p.pull(10)
	p.appendEvents(1)
	p.expect("!ReleaseGate")
	p.acknowledge(2)
	p.expectInSync(false) // it lacks an event that was answered
	p.acknowledge(1)
	p.expectInSync(true)
}

// Clients that would outrun the link get half of it, so that the standby catches up.
func TestBackpressureShrinksTheBacklog(t *testing.T) {
	p := newLaggingPair(t)
	p.returnAfter(200)
	pulls, admitted := 0, 0
	for ; p.machine.gate.noStandby && pulls < 100; pulls++ {
		for i := 0; i < 20 && !p.machine.hasBackpressure; i++ {
			p.appendEvents(1)
			admitted++
		}
		p.pull(10)
	}
	output := p.takeOutput()
	if pulls > 50 || admitted < 4*pulls || !strings.Contains(output, "Backpressure{On:true}") || p.machine.hasBackpressure {
		t.Errorf("the backlog took %d pulls of 10 events, with %d new events; backpressure remains: %v", pulls, admitted, p.machine.hasBackpressure)
	}
}

func TestBackpressureNeedsEveryStandbyToLag(t *testing.T) {
	p := newLaggingPair(t)
	near := p.addPeer(0, p.heartbeats[p.link])
	p.deliver(near, &Follow{ID: 1, Position: p.machine.pos, StateComplete: true})
	for range 50 {
		p.appendEvents(1)
		p.feed(Pull{Link: near, Max: 1 << 10})
	}
	p.expect("!Backpressure")
	p.feed(LinkDown{Link: near})
	p.expect("Backpressure{On:true}")
	p.feed(LinkDown{Link: p.link})
	p.expect("Backpressure{On:false}")
}

func TestStandbyKnowsThatItLags(t *testing.T) {
	p, id := newStandbyHarness(t)
	expectInSync := func(want bool) {
		t.Helper()
		if got := p.machine.Synced(); got != want || p.machine.Status().Synced != want || p.machine.lastAdvertised.synced != want {
			t.Errorf("in sync: got %v, want %v, also in the status and in heartbeats", got, want)
		}
	}
	ahead := p.heartbeats[id]
	ahead.Position.Seq = 12
	p.setHeartbeat(id, ahead)
	p.advance(900 * time.Millisecond)
	expectInSync(true)
	p.advance(100 * time.Millisecond)
	expectInSync(false)

	p.feed(LinkDown{Link: id})
	id = p.addPeer(0, ahead)
	stream := p.machine.follow.streamID
	p.deliver(id, &Resume{ID: stream})
	p.deliver(id, &Stream{ID: stream, Epoch: 500, First: 11, Events: encodeRun([]string{"a"})})
	expectInSync(false)
	p.deliver(id, &Stream{ID: stream, Epoch: 500, First: 12, Events: encodeRun([]string{"b"})})
	expectInSync(true)
}

// A standby that has been away is no longer awaited for the snapshot that its lag had caused.
func TestEvictionEndsWithTheLink(t *testing.T) {
	p := newLaggingPair(t)
	had := p.machine.pos
	p.appendEvents(1400)
	p.pull(1)
	p.feed(LinkDown{Link: p.link})
	p.link = p.addPeer(2, p.heartbeats[p.link])
	p.follow(had)
	p.takeOutput()
	p.advance(3 * time.Second)
	p.expect("ReleaseGate")
}

func TestStandbyThatNeverAttachedIsNotAwaitedForItsLag(t *testing.T) {
	p := newLaggingPair(t)
	had := p.machine.pos
	p.follow(had) // a new stream, which it does not acknowledge
	p.appendEvents(1400)
	p.pull(1)
	p.expect("Lost{")
	p.follow(had)
	p.advance(3 * time.Second)
	p.expect("ReleaseGate")
}

// The node has not responded alone, and the new stream is too young to lag.
func TestStandbyWithABacklogIsNotInSync(t *testing.T) {
	p := newLaggingPair(t)
	had := p.machine.pos
	p.appendEvents(50)
	p.follow(had)
	p.acknowledge(50)
	p.expectInSync(false)
	p.acknowledge(0)
	p.expectInSync(true)
}

func TestSnapshotChunksEarnCredit(t *testing.T) {
	p := newLaggingPair(t)
	p.deliver(p.link, &Follow{ID: 2, NeedSnapshot: true})
	p.machine.Step(p.now, Pull{Link: p.link, Max: testEventBytes}, new(Actions)) // the harness would end the snapshot
	p.appendEvents(25)
	p.expect("Backpressure{On:true}")
	p.feed(SnapshotChunk{Link: p.link, Run: AppendEvent(nil, make([]byte, 10*testEventBytes)), Next: 1})
	p.expect("Backpressure{On:false}")
}

func TestAsyncReplicationHasNoBackpressure(t *testing.T) {
	h, id := newActiveHarness(t, func(c *Config) { c.Ack = false })
	p := &laggingPair{h, id, 1}
	p.appendEvents(20)
	p.expect("!Backpressure")
}
