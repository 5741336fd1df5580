package ui_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

// asStandby makes the dashboard believe that n2 is active.
func asStandby(c *web.Config) {
	c.UI.Active = func() node.ActiveNode { return node.ActiveNode{Name: "n2"} }
	c.UI.Members = fakeMembers
}

// A standby may have missed the extensions of a hold that is older than its role.
func TestStandbyCallsALeaseLowOnlyIfItKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // tokens need a current clock
		n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig()})
		if err != nil {
			t.Fatal(err)
		}
		go n.Run(t.Context())
		cfg := web.Config{Node: n, UI: ui.Config{Mode: ui.Full}}
		asStandby(&cfg)
		server, err := web.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		s := &fixture{node: n, handler: server.Handler(), holderSession: n.Open(locks.Origin{}, tokenSink{})}
		s.hold("k", time.Hour)
		time.Sleep(55 * time.Minute)
		for _, want := range []bool{true, false} {
			for _, path := range []string{"/ui/locks", "/ui/lock?key=k"} {
				w := httptest.NewRecorder()
				s.handler.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
				if strings.Contains(w.Body.String(), "bar alert") != want {
					t.Errorf("%s: want a low lease: %v", path, want)
				}
			}
			n.SetStopping() // a new role
		}
	})
}

// Each case is a statement of the active node that a standby must not make, and what it says instead.
func TestStandbySaysOnlyWhatItKnows(t *testing.T) {
	t.Parallel()
	active, standby := newFixture(t, withFakeData), newFixture(t, asStandby)
	for _, s := range []*fixture{active, standby} {
		s.hold("k", time.Hour)
		s.hold("alone", time.Hour)
		s.addWaiters("k", 1, 0)
		s.holderSession.Close()
		s.waiterSession.Close() // on a standby, no waiter has a session
	}
	for _, c := range []struct{ path, claim, instead string }{
		{"/ui/lock?key=k", "disconnected, position kept", "Only the active node knows"},
		{"/ui/lock?key=alone", "No waiters.", "None that this node knows of."},
		{"/ui/owner?name=build-7.example/412", "No request with exactly this owner label is waiting.", "None that this node knows of."},
		{"/ui/deadlocks", "None. A cycle", "None that this node knows of. A cycle"},
		{"/ui/events?kind=limit", "No recent events match the filter.", "None that this node knows of."},
		{"/ui/clients", "No client is connected.", "No client is connected to this node."},
		{"/", "2 events 1ms", "None that this node knows of."},
	} {
		squeeze := strings.NewReplacer(" ", "").Replace
		if text := active.textOf(t, c.path); !strings.Contains(squeeze(text), squeeze(c.claim)) || strings.Contains(text, c.instead) {
			t.Errorf("%s on the active node, want %q: %s", c.path, c.claim, text)
		}
		if text := standby.textOf(t, c.path); strings.Contains(squeeze(text), squeeze(c.claim)) || !strings.Contains(text, c.instead) {
			t.Errorf("%s on a standby, want %q: %s", c.path, c.instead, text)
		}
	}
}

func TestStandbyDoesNotCallALaggingNodeInSync(t *testing.T) {
	t.Parallel()
	_, page := doRequest(t, newFixture(t, asStandby), "GET", "/", nil)
	if _, nodes, _ := strings.Cut(page, `<table class="nodes">`); nodes == "" || strings.Contains(nodes, "in sync") {
		t.Error(nodes)
	}
}

func TestStandbyOverviewHasOneNoticeAndNoEmptyChart(t *testing.T) {
	t.Parallel()
	for wantCharts, samples := range map[int][]node.Sample{
		0: nil,
		1: {{Role: node.Standby, Held: 1}},
		4: {{Role: node.Active, Grants: 1}, {Role: node.Standby}},
	} {
		s := newFixture(t, func(c *web.Config) {
			asStandby(c)
			c.UI.Samples = func() []node.Sample { return samples }
		})
		_, page := doRequest(t, s, "GET", "/", nil)
		if charts := strings.Count(page, `<figure class="chart"`); charts != wantCharts || strings.Contains(page, "charts-title") != (charts > 0) {
			t.Errorf("%d charts, want %d", charts, wantCharts)
		}
		if notices := strings.Count(page, `role="note"`); notices != 1 || !strings.Contains(page, "Active: <strong>n2</strong>") {
			t.Errorf("%d notices", notices)
		}
	}
}
