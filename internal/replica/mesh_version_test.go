package replica

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func supportsVersion1(c *Config) { c.MaxVersion = 1 }

// dialAsOutdated plays a peer that supports only version 0, for long enough to pass the start grace.
func (h *harness) dialAsOutdated(role Role, ranks ...Rank) {
	for range 10 {
		for _, r := range ranks {
			h.deliver(h.connect(newHello(r, Incarnation(r)+1)), &Heartbeat{Nonce: 1, Role: role, Active: Nobody})
		}
		h.advance(300 * time.Millisecond)
	}
}

func TestHoldouts(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.addPeer(0, Heartbeat{Role: Joining, Active: Nobody})
	if got, want := p.machine.AppendHoldouts(nil, 1), []Holdout{{Name: "n0", Linked: true}, {Name: "n2"}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestHoldoutsRememberTheLastVersion(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.addPeer(0, Heartbeat{Role: Joining, Active: Nobody})
	current := newHello(2, 3)
	current.MaxVersion = 1
	p.connect(current)
	p.machine.SetVersion(1) // closes the link to n0
	for range 100 {
		p.advance(100 * time.Millisecond)
	}
	if got, want := p.machine.AppendHoldouts(nil, 1), []Holdout{{Name: "n0", WasOlder: true}, {Name: "n2"}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Outdated nodes that have no state are told to exit, so they need not block a promotion.
func TestOutdatedMajorityIsToldToExit(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.machine.SetVersion(1)
	p.dialAsOutdated(Joining, 0, 2)
	p.expect("Code:duplicate name", "supports only 0", "BecomeActive", "!PeerKnown")
	if got := p.machine.SplitBrainWarning(); got != "" {
		t.Errorf("it warns: %s", got)
	}
}

// Outdated standbys may have the only copy of running leases, and may elect an active node.
func TestOutdatedStandbysOutvoteANode(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.machine.SetVersion(1)
	p.dialAsOutdated(Standby, 0, 2)
	p.expect("Code:versions differ", "!Code:duplicate name", "!BecomeActive")
}

// Not even a majority starts serving beside an outdated active node.
func TestOutdatedActiveNodeBlocksPromotion(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.machine.SetVersion(1)
	upgraded := newHello(2, 3)
	upgraded.MaxVersion = 1
	p.setHeartbeat(p.connect(upgraded), Heartbeat{Role: Joining, Active: Nobody})
	p.dialAsOutdated(Active, 0)
	p.expect("!Code:duplicate name", "!BecomeActive")
	if got := p.machine.IneligibleReason(); !strings.Contains(got, "n0 is active and does not support cluster version 1, which this node needs") {
		t.Errorf("the reason is %q", got)
	}
	p.advance(p.machine.linkSetupTimeout())
	p.expect("BecomeActive")
}

// A merge can raise the version while an outdated standby is following.
func TestRiseClosesOpenLinkBeforeAnyEventIsSent(t *testing.T) {
	p, id := newActiveHarness(t, supportsVersion1)
	p.machine.SetVersion(1)
	p.feed(Events{Run: encodeRun([]string{"grant k1 8 x"}), Count: 1})
	p.feed(Pull{Link: id, Max: 1000})
	p.expect("Refuse", "CloseLink", "!Stream")
}

// This node's version may come from a stale journal, such as one from a run as a single node.
func TestOutdatedNodesWithOtherJournalsAreNotToldToExit(t *testing.T) {
	p := newHarness(t, 1, supportsVersion1)
	p.machine.SetVersion(1)
	for range 10 {
		for _, r := range []Rank{0, 2} {
			hello := newHello(r, Incarnation(r)+1)
			hello.Position = Position{Epoch: 800, Seq: 5}
			p.deliver(p.connect(hello), &Heartbeat{Nonce: 1, Role: Joining, Active: Nobody, Position: hello.Position})
		}
		p.advance(300 * time.Millisecond)
	}
	p.expect("Code:versions differ", "!Code:duplicate name", "!BecomeActive")
}

// A node that cannot serve must not keep the others from restarting.
func TestIneligibleNodeTellsNobodyToExit(t *testing.T) {
	for _, role := range []Role{Active, Standby} {
		p := newHarness(t, 1, supportsVersion1)
		p.machine.SetVersion(1)
		p.dialAsOutdated(role, 0)
		p.deliver(p.connect(newHello(2, 3)), &Heartbeat{Nonce: 1, Role: Joining, Active: Nobody})
		p.expect("Code:versions differ", "!Code:duplicate name", "!BecomeActive")
	}
}
