package replica

import (
	"math"
	"strings"
	"testing"
	"time"
)

// An invalid Hello is refused, and one with fields of maximum length is accepted.
func TestHelloWithExtremeValues(t *testing.T) {
	helloWith := func(change func(*Hello)) *Hello {
		h := newHello(1, 2)
		change(h)
		return h
	}
	eight := make([]string, MaxNodes)
	for i := range eight {
		eight[i] = strings.Repeat(string(rune('a'+i)), maxNameBytes)
	}
	for _, tt := range []struct {
		name string
		h    *Hello
		up   bool
	}{
		{"all fields as long as they may be", helloWith(func(h *Hello) {
			h.Names = append(h.Names, eight[3:]...)
			h.Software, h.Native = strings.Repeat("x", maxTextBytes), strings.Repeat("y", maxAddressBytes)
			h.Limits = make([]byte, maxOwnerLimitsBytes)
			for range maxAddresses {
				h.HTTP = append(h.HTTP, strings.Repeat("z", maxAddressBytes))
			}
		}), true},
		{"eight other names", helloWith(func(h *Hello) { h.Name, h.Names = eight[1], eight }), false},
		{"no names", helloWith(func(h *Hello) { h.Names = nil }), false},
		{"a rank past its list", helloWith(func(h *Hello) { h.Rank = 7 }), false},
		{"no rank", helloWith(func(h *Hello) { h.Rank = Nobody }), false},
		{"the same name twice", helloWith(func(h *Hello) { h.Names = []string{"n1", "n1", "n2"} }), false},
		{"the first clock", helloWith(func(h *Hello) { h.Wall = math.MinInt64 }), false},
		{"the last clock", helloWith(func(h *Hello) { h.Wall = math.MaxInt64 }), false},
		{"another major", helloWith(func(h *Hello) { h.Major = math.MaxUint16 }), false},
		{"this process", helloWith(func(h *Hello) { h.Incarnation = 100 }), false},
		{"started long ago", helloWith(func(h *Hello) { h.Uptime = math.MaxInt64 }), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := newHarness(t, 0, nil)
			id := p.connect(tt.h)
			if up := p.machine.peers[1].link == id; up != tt.up {
				t.Errorf("taken for the peer: %v, want %v", up, tt.up)
			}
			if tt.up != (p.machine.findLink(id) != nil) {
				t.Errorf("the link stands: %v", !tt.up)
			}
			p.advance(time.Second)
		})
	}
}

// Extreme ages and flags in a heartbeat do not disturb the active node or its redirects.
func TestHeartbeatWithExtremeValues(t *testing.T) {
	for name, heartbeat := range map[string]Heartbeat{
		"an age without end": {Role: Standby, Active: 2, ActiveAge: math.MaxInt64, AlivePeers: math.MaxUint8},
		"failbacks":          {Role: Standby, Active: Nobody, FailbackSuspended: true, FailbackAges: []time.Duration{math.MaxInt64, 0, 1, 2, 3, 4, 5, 6}},
		"every flag": {Role: Standby, Active: Nobody, Stopping: true, StateComplete: true, Synced: true, MustStepDown: true, Frozen: true,
			Ineligible: true, RecoveringFromPause: true, Ask: true, AlivePeers: math.MaxUint8},
	} {
		t.Run(name, func(t *testing.T) {
			p := newHarness(t, 0, nil)
			p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody})
			p.addPeer(2, Heartbeat{Role: Joining, Active: Nobody})
			p.advance(time.Second)
			before := p.machine.Position()
			p.setHeartbeat(1, heartbeat)
			p.advance(5 * time.Second)
			if p.machine.Role() != Active || p.machine.Position() != before || p.machine.Frozen() {
				t.Errorf("is %v at %v, was active at %v; frozen: %v", p.machine.Role(), p.machine.Position(), before, p.machine.Frozen())
			}
			if r, _ := p.machine.RedirectTarget(); r != 0 {
				t.Errorf("sends clients to node %d", r)
			}
		})
	}
}
