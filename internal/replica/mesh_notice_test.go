package replica

import (
	"slices"
	"testing"

	"holdfast/internal/base/membership"
)

func TestAuthDigestsAreComparedUnderACommonSecret(t *testing.T) {
	const oldSecret, newSecret = 1, 2
	p := newHarness(t, 0, nil)
	p.machine.SetNotice(Notice{Auth: []AuthDigest{{oldSecret, 10}, {newSecret, 20}}})
	link := p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody})
	for name, tt := range map[string]struct {
		theirs  []AuthDigest
		differs bool
	}{
		"nothing reported":            {nil, false},
		"no common secret":            {[]AuthDigest{{3, 30}}, false},
		"secrets in the other order":  {[]AuthDigest{{newSecret, 20}, {oldSecret, 10}}, false},
		"other rules":                 {[]AuthDigest{{oldSecret, 11}}, true},
		"other rules, the new secret": {[]AuthDigest{{newSecret, 21}}, true},
	} {
		p.setHeartbeat(link, Heartbeat{Role: Joining, Active: Nobody, Notice: Notice{Auth: tt.theirs}})
		if got := p.machine.Status().Peers[0].AuthDiffers; got != tt.differs {
			t.Errorf("%s: differs is %v", name, got)
		}
	}
}

func TestAPeersReportEndsWithIt(t *testing.T) {
	p := newHarness(t, 0, nil)
	link := p.addPeer(1, Heartbeat{Role: Joining, Active: Nobody, AlivePeers: 1 << 0, Notice: Notice{Report: membership.Report{JournalFailing: true}}})
	if s := p.machine.Status().Peers[0]; !s.JournalFailing || !slices.Equal(s.CutOff, p.machine.cfg.Names[2:3]) {
		t.Errorf("while it runs: %+v", s)
	}
	p.silent[link] = true
	p.advance(2 * p.machine.cfg.FailureTimeout)
	if s := p.machine.Status().Peers[0]; s.JournalFailing || s.CutOff != nil {
		t.Errorf("once it is down: %+v", s)
	}
}

// While a node is added, a peer's list may lack it.
func TestAPeerIsNotCutOffFromANodeThatItDoesNotList(t *testing.T) {
	p := newHarness(t, 0, nil)
	hello := newHello(1, 2)
	hello.Names = hello.Names[:2]
	p.setHeartbeat(p.connect(hello), Heartbeat{Role: Joining, Active: Nobody, AlivePeers: 1 << 0})
	if s := p.machine.Status().Peers[0]; !s.Alive || s.CutOff != nil {
		t.Errorf("got %+v", s)
	}
}
