package ui

import (
	"bytes"
	"context"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/a-h/templ"

	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/history"
)

var rewriteGolden = flag.Bool("rewrite", false, "write the golden files anew")

var testNow = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func testLayout(page, title string) layout {
	return layout{
		Title: title, Page: page, Node: "n1", Role: badge{"active", "active"}, Theme: "system", ReturnURL: "/ui/x?a=1&b=<2>",
		Now: newDisplayTime(testNow), Version: "v0.2.0", Live: true, now: testNow, HealthyDetail: "the node grants locks.",
	}
}

const hostileText = "<b>\"'&\u202e"

// sampleKeyPage returns a key page with a hostile key, owner and identity, one holder and two
// waiters.
func sampleKeyPage() keyPage {
	v := locks.KeyView{
		Key: hostileText, Mode: locks.ModeExclusive, Slots: 1, HoldersTotal: 1, WaitersTotal: 2,
		Holders: []locks.HolderView{{
			Origin: locks.Origin{Owner: hostileText, Remote: "10.0.0.1:1", Transport: "native", Identity: "<i>"},
			Token:  4104, Since: 0, Lease: 3 * time.Second,
		}},
		Waiters: []locks.WaiterView{
			{Origin: locks.Origin{Owner: "w"}, Ticket: locks.Ticket{1}, Slots: 1, Position: 1, Wait: time.Minute, Connected: true},
			{Slots: 1, Position: 2, Shared: true},
		},
	}
	p := newKeyPage(&v, locks.Time(9*time.Second), true, true)
	p.layout = testLayout("locks", "Key")
	past := history.Record{Owner: hostileText, Token: 4000, Ended: testNow.Add(-9 * time.Second), Waited: time.Second, Held: 10 * time.Second, Outcome: locks.ByExpiry}
	p.History = historyList{Rows: []historyRow{newHistoryRow(&past, true)}, WithOwner: true, CompleteSince: newDisplayTime(testNow.Add(-time.Hour))}
	p.Timeline = newTimeline(append(currentRecords(&v, locks.Time(9*time.Second), testNow, func(t locks.Time) locks.Time { return t }), past))
	p.Flash = &flash{"Force-released", splitInvisible(hostileText)}
	return p
}

// TestGolden compares each component's HTML with its golden file. -rewrite updates the files;
// review the diff.
func TestGolden(t *testing.T) {
	event := newEventRow(&Event{
		Seq: 7, At: testNow.Add(-time.Minute), Kind: "operator", Severity: Warning, Key: hostileText, Owner: hostileText, Token: 4104, Text: "forced release",
		Identity: "olga", Remote: "10.0.0.9:1", Reason: hostileText, Result: "done", Gap: 3,
	}, testNow)
	key := sampleKeyPage()
	for name, component := range map[string]templ.Component{
		"frame": pageLayout(testLayout("overview", "Overview")),
		"frame-replica": pageLayout(func() layout {
			f := testLayout("", "Replica")
			f.Live, f.ReadOnly, f.Identity, f.Theme = false, true, "<olga>", "dark"
			f.Role = badge{"standby", "standby"}
			f.Health = membership.Health{State: membership.Degraded, Detail: "<b> is down; 2 of 3 voters are left."}
			f.Replica = &replicaNote{"3 events behind", "n2", "http://10.0.0.2:7621/ui/x?a=1&b=2"}
			return f
		}()),
		"text":        untrustedText(splitInvisible(hostileText)),
		"tile":        tileView(tile{"Held", "1,234", "on 99 keys", "/ui/locks?state=held"}),
		"chart":       chartView(overviewCharts([]node.Sample{{At: testNow, Role: node.Standby}, {At: testNow.Add(time.Second), Role: node.Active, Grants: 3}}, true)[0]),
		"empty-chart": chartView(overviewCharts(nil, true)[0]),
		"nodes": nodesTable(nodeRows([]node.Member{
			{Rank: 0, Name: "n1", Self: true, Alive: true, Role: node.Active, Synced: true, Epoch: 8, Seq: 1200, Since: testNow.Add(-time.Hour), Reason: "failback"},
			{Rank: 1, Name: "n2", Refused: "another secret", HTTP: []string{"http://10.0.0.2:7621"}},
		}, nil, node.ActiveNode{}, testNow, false)),
		"raft-nodes": nodesTable(nodeRows([]node.Member{
			{Rank: 0, Name: "n1", Self: true, Alive: true, Role: node.Active, Synced: true, Version: "v0.2.0", Disk: node.DiskOK},
			{Rank: 1, Name: "n2", Alive: true, Role: node.Standby, Synced: true, Version: "v0.2.0", Disk: node.DiskSlow},
			{Rank: 2, Name: "n3", Alive: true, Role: node.Standby, Synced: true, Version: "v0.1.0"},
		}, &node.Quorum{Members: []node.RaftMember{
			{Name: "n1", Voter: true, Alive: true}, {Name: "n2", Voter: true, Alive: true}, {Name: "n3", Voter: true, Alive: true}, {Name: "n4"},
		}}, node.ActiveNode{Here: true}, testNow, false)),
		"take-back": failbackSuspendedNote("n2", "n1"),
		"standout":  topListView(topList{"Held longest", "", []topListRow{{Key: hostileText, Owner: hostileText, Value: "3 s"}}, "/ui/locks", "held by"}),
		"key-row": keyRowView(newKeyRow(&locks.Row{
			Key: hostileText, Owner: hostileText, Token: 4104, Holders: 3, Used: 3, Slots: 4, Mode: locks.ModeSemaphore, LeaseEnds: locks.Time(12 * time.Second), Waiters: 2,
		}, locks.Time(9*time.Second), true)),
		"heads":   headerRow(keyHeaders(parseKeysQuery(map[string][]string{"sort": {"lease"}, "q": {"a&b"}}, false), false)),
		"key":     keyView(key),
		"events":  eventTable([]eventRow{event}, "Events", true),
		"force":   forceView(forcePage{layout: testLayout("locks", "Force release"), Key: splitInvisible(hostileText), RawKey: hostileText, KeyURL: keyURL(hostileText), Token: "4104", Owner: hostileText, Problem: "No.", Reason: hostileText, TypedKey: hostileText}),
		"remove":  removeView(removePage{layout: testLayout("locks", "Remove waiter"), Key: splitInvisible(hostileText), RawKey: hostileText, KeyURL: keyURL(hostileText), Ticket: "01", Owner: hostileText}),
		"limits":  nodeView(nodePage{layout: testLayout("node", "This node"), Limits: limitRows(&node.Status{Stats: locks.Stats{Keys: 9}}, &locks.Config{MaxKeys: 10}, 5), Settings: []Setting{{"HOLDFAST_X", "<x>", "environment"}}}),
		"login":   loginView("system", "/ui/locks?q=a", "The auth token is not one of this node's."),
		"help":    helpKeys(),
		"missing": messageView(messagePage{layout: testLayout("", "Not found"), Text: "There is no page.", Subject: splitInvisible(hostileText), Link: "/", LinkText: "Overview"}),
	} {
		t.Run(name, func(t *testing.T) { checkGolden(t, name, component) })
	}
}

// tagBoundary matches adjacent tags, where checkGolden inserts a newline to make diffs readable.
var tagBoundary = regexp.MustCompile(`(</[a-z0-9]+>|<[a-z][^>]*>)(<)`)

func checkGolden(t *testing.T, name string, component templ.Component) {
	t.Helper()
	var b bytes.Buffer
	if err := component.Render(context.Background(), &b); err != nil {
		t.Fatal(err)
	}
	got := b.Bytes()
	for range 2 { // two passes, because adjacent matches overlap
		got = tagBoundary.ReplaceAll(got, []byte("$1\n$2"))
	}
	file := filepath.Join("testdata", name+".html")
	if *rewriteGolden {
		if err := os.WriteFile(file, append(got, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got)+"\n" != string(want) {
		t.Errorf("%s is out of date (go test -rewrite, then read the difference); got\n%s", file, got)
	}
	if bytes.Contains(got, []byte("<b>")) || bytes.Contains(got, []byte("\u202e")) && name != "key" && name != "force" && name != "remove" {
		t.Error("what a client chose is not shown as text")
	}
}
