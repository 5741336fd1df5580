package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
)

// Invisible characters are replaced with their code points, and ordinary text in any script is
// unchanged.
func TestSplitInvisible(t *testing.T) {
	for text, want := range map[string]string{
		"plain/key 1":       "plain/key 1",
		"ключ/钥匙/🔑":         "ключ/钥匙/🔑",
		" a b  c ":          "[␣]a b[␣␣]c[␣]",
		" ":                 "[␣]",
		"a\u2800":           "a[U+2800]",
		"a\u202eb":          "a[U+202E]b",
		"\u200b":            "[U+200B]",
		"a\u00a0b":          "a[U+00A0]b",
		"a\u2028\u3164":     "a[U+2028][U+3164]",
		"\ufeffx\u00ad\x07": "[U+FEFF]x[U+00AD][U+0007]",
	} {
		var got strings.Builder
		for _, r := range splitInvisible(text) {
			if r.IsCodePoint {
				fmt.Fprintf(&got, "[%s]", r.Text)
			} else if r.IsSpaces {
				fmt.Fprintf(&got, "[%s]", r.spaceMarks())
			} else {
				got.WriteString(r.Text)
			}
		}
		if got.String() != want {
			t.Errorf("%q: %q", text, got.String())
		}
	}
}

func TestDescribeResizeToFewerSlots(t *testing.T) {
	v := locks.KeyView{Mode: locks.ModeSemaphore, Slots: 4, HoldersTotal: 3, Used: 3, WaitersTotal: 1, Holders: make([]locks.HolderView, 3), Waiters: []locks.WaiterView{{Slots: 2}}}
	if got := describeNextEvent(&v); !strings.HasSuffix(got, "The first waiter needs 1 slot under its own limit of 2, and 3 are in use: 2 slots must be released.") {
		t.Error(got)
	}
}

func TestDescribeNextEvent(t *testing.T) {
	holder := func(lease time.Duration) locks.HolderView { return locks.HolderView{Lease: lease} }
	finished := locks.HolderView{Lease: time.Minute, Finished: true}
	waiter := func(owner string, wait time.Duration) locks.WaiterView {
		return locks.WaiterView{Origin: locks.Origin{Owner: owner}, Wait: wait}
	}
	for _, c := range []struct {
		view locks.KeyView
		want string
	}{
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{{Lease: time.Minute, Connection: locks.Connected}}},
			"Its holder keeps it for as long as it extends the lease, which has 1m left."},
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{{Lease: time.Minute, Connection: locks.Disconnected}}},
			"Unless its holder returns, the lease expires in 1m."},
		{locks.KeyView{}, "The next request for this key is granted immediately."},
		{locks.KeyView{WaitersTotal: 1, Waiters: []locks.WaiterView{waiter("w", 0)}}, "It is about to be granted to the first waiter."},
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{holder(time.Minute)}},
			"If its holder does nothing, the lease expires in 1m."},
		{locks.KeyView{HoldersTotal: 2, Holders: []locks.HolderView{finished, finished}},
			"Its holders have finished, and the first hold ends by itself in 1m."},
		{locks.KeyView{HoldersTotal: 2, Holders: []locks.HolderView{finished, holder(time.Hour)}},
			"If its holders do nothing, the first lease expires in 1m."},
		{locks.KeyView{HoldersTotal: 2, Holders: []locks.HolderView{holder(time.Hour), holder(time.Minute)}},
			"If its holders do nothing, the first lease expires in 1m."},
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{holder(time.Minute)}, WaitersTotal: 1, Waiters: []locks.WaiterView{waiter("w", 0)}},
			"If its holder does nothing, the lease expires in 1m. The first waiter is next."},
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{holder(time.Minute)}, WaitersTotal: 1, Waiters: []locks.WaiterView{waiter("", 0)}},
			"If its holder does nothing, the lease expires in 1m. The first waiter is next."},
		{locks.KeyView{HoldersTotal: 1, Holders: []locks.HolderView{holder(time.Minute)}, WaitersTotal: 1, Waiters: []locks.WaiterView{waiter("w\u202e", time.Second)}},
			"If its holder does nothing, the lease expires in 1m. The first waiter is next, but it times out sooner, in 1s."},
	} {
		if got := describeNextEvent(&c.view); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestListsMarkOnlyALostClient(t *testing.T) {
	for l, want := range map[locks.Liveness]bool{
		{Connection: locks.Disconnected, Extended: locks.Never}:                false,
		{Connection: locks.Disconnected, Extended: locks.Never, Bound: true}:   true,
		{Connection: locks.Disconnected, Extended: locks.Never, Awaited: true}: true,
		{Connection: locks.Disconnected, Extended: 1}:                          true,
		{Connection: locks.Connected, Extended: 1}:                             false,
	} {
		var html strings.Builder
		if err := holderMark(l).Render(t.Context(), &html); err != nil || strings.Contains(html.String(), "disconnected") != want {
			t.Errorf("%+v: %q, %v", l, &html, err)
		}
	}
}

func TestCharts(t *testing.T) {
	if c := overviewCharts(nil, true)[0]; c.Empty == "" || c.Summary != "Grants and releases: no data yet." {
		t.Errorf("of nothing: %+v", c)
	}
	at := time.Date(2026, 12, 1, 16, 0, 0, 0, time.UTC)
	c := overviewCharts([]node.Sample{
		{At: at, Role: node.Standby, Held: 5},
		{At: at.Add(time.Second), Role: node.Active, Held: 5, Grants: 30, Releases: 7},
		{At: at.Add(2 * time.Second), Role: node.Active, Held: 5, Grants: 12},
	}, true)
	if want := "Grants and releases in the last 3s: grants 12/s now, at most 30/s; releases 0/s now, at most 7/s."; c[0].Summary != want {
		t.Errorf("it says %q", c[0].Summary)
	}
	if c[0].Lines[0].Path != "M300 40L600 76" || c[0].MaxLabel != "50/s" {
		t.Errorf("under %s it draws %s", c[0].MaxLabel, c[0].Lines[0].Path)
	}
	if len(c[0].Marks) != 1 || c[0].Marks[0] != (roleChangeMark{"300", "active at 16:00:01 UTC"}) {
		t.Errorf("it marks %v", c[0].Marks)
	}
}

// Every type of feed notice has a style and belongs to exactly one event category.
func TestEveryNoticeTypeHasStyleAndCategory(t *testing.T) {
	for _, kindOf := range feed.Types() {
		if _, ok := eventStyles[kindOf]; !ok {
			t.Errorf("%v: no meaning", kindOf)
		}
		shown := 0
		for _, k := range eventCategories {
			if slices.Contains(k.types, kindOf) {
				shown++
			}
		}
		if shown != 1 {
			t.Errorf("%v: in %d kinds", kindOf, shown)
		}
	}
}

func TestEventText(t *testing.T) {
	for _, c := range []struct {
		notice feed.Notice
		text   string
	}{
		{feed.Notice{Type: feed.Role, Role: "active", Text: "the active is silent"}, "became active: the active is silent"},
		{feed.Notice{Type: feed.Peer, Node: "n2", Text: "peer-down"}, "n2: peer-down"},
		{feed.Notice{Type: feed.Expired}, "lease expired"},
		{feed.Notice{Type: feed.Release, Text: "withdrawn"}, "released: withdrawn"},
		{feed.Notice{Type: feed.Operator, Action: "handoff"}, "handoff"},
	} {
		if got := newEvent(&c.notice).Text; got != c.text {
			t.Errorf("%+v: %q", c.notice, got)
		}
	}
}

func TestRoundUpAxis(t *testing.T) {
	for v, want := range map[float64]float64{0: 1, .0012: .002, 1: 1, 3: 5, 6: 10, 10: 10, 1499: 2000} {
		if got := roundUpAxis(v); got != want {
			t.Errorf("%v: %v", v, got)
		}
	}
}

func TestDescribeLag(t *testing.T) {
	self := node.Member{Name: "n2", Self: true, Synced: true, Epoch: 8, Seq: 10}
	for _, c := range []struct {
		active node.Member
		change func(*node.Member)
		want   string
	}{
		{node.Member{Name: "n1", Epoch: 8, Seq: 10}, nil, "in sync"},
		{node.Member{Name: "n1", Epoch: 8, Seq: 11}, nil, "1 event behind"},
		{node.Member{Name: "n1", Epoch: 8, Seq: 1210}, nil, "1,200 events behind"},
		{node.Member{Name: "n1", Epoch: 16, Seq: 10}, nil, "out of sync"},
		{node.Member{Name: "n1", Epoch: 8, Seq: 10}, func(m *node.Member) { m.Synced = false }, "out of sync"},
	} {
		own := self
		if c.change != nil {
			c.change(&own)
		}
		if got := describeLag([]node.Member{c.active, own}, "n1"); got != c.want {
			t.Errorf("%+v: %s", c.active, got)
		}
	}
}

func TestLimitRows(t *testing.T) {
	st := node.Status{Stats: locks.Stats{Keys: 80, Waiters: 79, KeyBytes: 3 << 20}, Sessions: 1}
	rows := limitRows(&st, &locks.Config{MaxKeys: 100, MaxWaiters: 100, MaxKeyBytes: 1 << 30}, 0)
	if !rows[0].High || rows[0].UsedPercent != 80 || rows[3].High || rows[1].Used != "3.0 MiB" || rows[4].UsedPercent != 0 {
		t.Errorf("got %+v", rows)
	}
}

// The connections page sorts and filters, and shows the full total even if the list is truncated.
func TestClientsPage(t *testing.T) {
	now := time.Now()
	var clients []node.ClientDetail
	for i := range 700 {
		clients = append(clients, node.ClientDetail{Waiting: i % 7,
			Session: locks.Session(i + 1), Since: now.Add(-time.Duration(i) * time.Second),
			Origin: locks.Origin{Owner: fmt.Sprintf("w-%03d", i), Remote: fmt.Sprintf("10.0.0.%d:1", i%250)}})
	}
	p := newClientsPage(url.Values{}, slices.Clone(clients), now)
	if p.Total != "700" || p.Shown != "500" || len(p.Rows) != 500 || p.Rows[0].Owner != "w-699" {
		t.Errorf("%s, %s, first %+v", p.Total, p.Shown, p.Rows[0])
	}
	if p = newClientsPage(url.Values{"sort": {"waiting"}}, slices.Clone(clients), now); p.Rows[0].Waiting != "6" || p.Columns[6].Sort != "descending" {
		t.Errorf("first %+v, %+v", p.Rows[0], p.Columns)
	}
	p = newClientsPage(url.Values{"q": {"10.0.0.7:"}, "sort": {"owner"}}, clients, now)
	if p.Total != "3" || p.Rows[0].Owner != "w-007" || p.Columns[0].Sort != "ascending" || p.Columns[4].Sort != "none" {
		t.Errorf("%s, first %+v, %+v", p.Total, p.Rows[0], p.Columns)
	}
}

// An operator action is audited even if the node does not reply in time.
func TestTimedOutActionsAreAudited(t *testing.T) {
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	var audited []Action
	u := New(Config{
		Mode: Full, Node: n, Active: func() node.ActiveNode { return node.ActiveNode{Name: "n1", Here: true} },
		Caller:     func(*http.Request) *auth.Caller { return nil },
		RunCommand: func(*http.Request, locks.Command) (r locks.Reply, ok bool) { return r, false },
		Audit:      func(_ *http.Request, a Action) { audited = append(audited, a) },

		CheckReason: func(string) error { return nil },
	})
	for path, form := range map[string]http.HandlerFunc{
		"/ui/force?key=k&typed=k&token=8&reason=why":                          u.handleForceRelease,
		"/ui/remove?key=k&ticket=30303030303030303030303030303031&reason=why": u.handleRemoveWaiter,
	} {
		address, query, _ := strings.Cut(path, "?")
		r := httptest.NewRequest("POST", address, strings.NewReader(query))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		form(w, r)
		if w.Code != http.StatusServiceUnavailable || len(audited) == 0 || audited[len(audited)-1].Result != "unavailable" || audited[len(audited)-1].Reason != "why" {
			t.Errorf("%s: %d, told %+v", address, w.Code, audited)
		}
	}
	if len(audited) != 2 {
		t.Errorf("told %+v", audited)
	}
}

func TestDeadlockCardCountsTheOwnersItOmits(t *testing.T) {
	var html strings.Builder
	if err := cycleView(deadlockCard{OtherOwners: slices.Repeat([]string{"worker"}, maxCycleSteps+3)}).Render(t.Context(), &html); err != nil {
		t.Fatal(err)
	}
	if got := html.String(); strings.Count(got, "name=worker") != maxCycleSteps || !strings.Contains(got, ">3 more are not shown") {
		t.Error(got)
	}
}

func TestChartsOmitTheTimeAsAStandby(t *testing.T) {
	c := overviewCharts([]node.Sample{{Role: node.Joining}, {Role: node.Active, Grants: 1}, {Role: node.Standby}, {Role: node.Active}, {Role: node.Standby}}, true)
	if grants := c[0].Lines[0]; grants.Path != "" || grants.Dots != "M150 0h0M450 100h0" || grants.Latest != "–" {
		t.Errorf("grants: %+v", grants)
	}
	if held := c[1].Lines[0]; held.Path != "M150 100L300 100L450 100L600 100" {
		t.Errorf("held: %+v", held)
	}
}

func TestOneLongWaitDoesNotFlattenTheChart(t *testing.T) {
	c := overviewCharts([]node.Sample{{Role: node.Active, Grants: 1, WaitP99: 10 * time.Minute}, {Role: node.Active, Grants: 1, WaitP99: 50 * time.Millisecond}}, true)[2]
	var y int
	if _, err := fmt.Sscanf(c.Lines[1].Path, "M0 %dL600 %d", new(int), &y); err != nil || y > 80 {
		t.Errorf("%s: %v", c.Lines[1].Path, err)
	}
}

func TestIdleSecondIsAGapInTheWaits(t *testing.T) {
	idle, immediate := node.Sample{Role: node.Active}, node.Sample{Role: node.Active, Grants: 1}
	c := overviewCharts([]node.Sample{immediate, immediate, idle, immediate, idle}, true)[2]
	if want := (chartLine{Name: "p50", Latest: "–", Path: "M0 100L150 100", Dots: "M450 100h0"}); c.Lines[0] != want {
		t.Errorf("got %+v, want %+v", c.Lines[0], want)
	}
	if c := overviewCharts([]node.Sample{idle}, true)[2]; c.Empty != "no grants" {
		t.Errorf("an idle node: %+v", c)
	}
}

func TestRetiredAndUnknownSlotsAreNotFree(t *testing.T) {
	for want, v := range map[string]locks.KeyView{
		"[{free } {free } {retired } {held }]": {Slots: 2, Used: 1, Holders: []locks.HolderView{{Slot: 4}}},
		"[{held } {unknown } {unknown }]":      {Slots: 3, Used: 2, Holders: []locks.HolderView{{Slot: 1}}},
	} {
		if got, _ := slotUses(&v, 0); fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
