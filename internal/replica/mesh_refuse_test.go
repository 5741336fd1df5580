package replica

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// refuseAsUnlisted plays a peer that does not list the machine.
func (h *harness) refuseAsUnlisted(rank Rank) {
	hello := newHello(rank, Incarnation(rank)+1)
	hello.Names = slices.Clone(hello.Names)
	hello.Names[h.machine.self] = "other"
	h.deliver(h.connect(hello), &Refuse{From: rank, Code: RefusedUnlisted, Text: "add it"})
}

// One refusal outweighs the peers that accept a new node, until the refusing peer accepts it too.
func TestUnlistedNodeIsNotPromoted(t *testing.T) {
	p := newHarness(t, 1, nil)
	p.addPeer(2, Heartbeat{Role: Joining, Active: Nobody})
	p.refuseAsUnlisted(0)
	p.advance(time.Minute)
	p.expect("!BecomeActive", "Fact:ineligible for promotion")
	if got := p.machine.IneligibleReason(); !strings.Contains(got, "HOLDFAST_PEERS of n0") {
		t.Errorf("the reason is %q", got)
	}
	id := p.addPeer(0, Heartbeat{Role: Joining, Active: Nobody})
	p.silent[id] = true
	p.advance(3 * time.Second)
	p.expect("BecomeActive")
}

// If the new names are not at the end of the list, the new node refuses first, and so never reads the
// peer's refusal.
func TestUnlistedNodeThatRefusesThePeerIsNotPromoted(t *testing.T) {
	p := newHarness(t, 0, nil)
	p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody})
	old := newHello(2, 3)
	old.Rank, old.Names = 0, []string{"n2"}
	p.connect(old)
	p.advance(time.Minute)
	p.expect("!BecomeActive", "Fact:ineligible for promotion")
}

// For a standby it is enough to stop the node that has the wrong list.
func TestUnlistedStandbyIsPromotedOnceRefusalsEnd(t *testing.T) {
	p, active := newStandbyHarness(t)
	p.silent[active] = true
	for range 10 {
		p.refuseAsUnlisted(2)
		p.advance(500 * time.Millisecond)
	}
	p.expect("!BecomeActive")
	p.advance(p.machine.linkSetupTimeout())
	p.expect("BecomeActive")
}

// The active node would pause for a switchover that has no eligible target.
func TestUnlistedStandbyAsksForNoFailback(t *testing.T) {
	p := newHarness(t, 0, nil)
	id := p.addPeer(1, Heartbeat{Role: Active, StateComplete: true, Active: 1, ActiveEpoch: 500, Position: Position{500, 10}})
	p.deliver(id, &Chunk{ID: 1, Position: Position{500, 10}, First: true, Last: true, Events: encodeRun([]string{"clear"})})
	for range 20 {
		p.refuseAsUnlisted(2)
		p.advance(500 * time.Millisecond)
	}
	p.expect("To:standby", "!replica.Failback")
	p.advance(p.machine.linkSetupTimeout())
	p.expect("replica.Failback")
}

// The peer's hello arrives before its refusal, and must not let the node slip through.
func TestUnlistedNodeStaysOutWhenTheRefusingPeerRestarts(t *testing.T) {
	p := newHarness(t, 1, nil)
	p.addPeer(2, Heartbeat{Role: Joining, Active: Nobody})
	p.refuseAsUnlisted(0)
	p.advance(time.Minute)
	p.connect(newHello(0, 77))
	p.expect("!BecomeActive")
}

// A standby is joining again during every snapshot, when an old refusal must not count.
func TestExpiredRefusalDoesNotReturnDuringASnapshot(t *testing.T) {
	p, _ := newStandbyHarness(t)
	p.refuseAsUnlisted(2)
	p.advance(5 * time.Second)
	p.machine.role = Joining
	if got := p.machine.IneligibleReason(); got != "" {
		t.Errorf("it is ineligible: %s", got)
	}
}

// A distant peer renews its refusal only with each handshake, which takes seconds.
func TestRefusalOutlastsADistantHandshake(t *testing.T) {
	p, active := newStandbyHarness(t)
	p.silent[active] = true
	for range 3 {
		p.refuseAsUnlisted(2)
		p.advance(2500 * time.Millisecond)
	}
	p.expect("!BecomeActive")
}
