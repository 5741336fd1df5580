//go:build linux

package cluster

import (
	"encoding/json"
	"flag"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
	"holdfast/wire"
)

var screenshotDir = flag.String("screenshots", "", "directory for screenshots of a running cluster: make screenshots")

// inBothModes runs a test on three nodes in priority mode, and on three in Raft mode.
func inBothModes(t *testing.T, test func(t *testing.T, s *testCluster, active *node), env ...string) {
	t.Run("priority", func(t *testing.T) {
		t.Parallel()
		s := startCluster(t, 3, append(env, noFailback)...)
		test(t, s, s.nodes[0])
	})
	t.Run("raft", func(t *testing.T) {
		t.Parallel()
		s, active := startRaft(t, 3, env...)
		test(t, s, active)
	})
}

// awaitBody polls a path until its response contains a text, and returns the response.
func (n *node) awaitBody(path, text string) string {
	n.t.Helper()
	var body string
	var err error
	if !harness.Eventually(func() bool { _, body, err = n.get(path); return strings.Contains(body, text) }) {
		n.t.Fatalf("%s at %s lacks %q: %s %v", path, n.name, text, body, err)
	}
	return body
}

// labelledJob is a Go client with an owner label.
type labelledJob struct {
	*client.Client
	t               *testing.T
	pendingAcquires sync.WaitGroup
}

func (n *node) newJob(owner string) *labelledJob {
	c, err := client.New([]string{n.nativeAddr()}, client.WithOwner(owner))
	if err != nil {
		n.t.Fatal(err)
	}
	j := &labelledJob{Client: c, t: n.t}
	n.t.Cleanup(func() { j.pendingAcquires.Wait(); c.Close() })
	return j
}

func (j *labelledJob) mustAcquire(key string, lease time.Duration) *client.Lock {
	j.t.Helper()
	lock, err := j.Acquire(j.t.Context(), key, client.WithLease(lease))
	if err != nil {
		j.t.Fatal(err)
	}
	return lock
}

func (j *labelledJob) acquireInBackground(key string, wait time.Duration) {
	j.pendingAcquires.Go(func() { j.Acquire(j.t.Context(), key, client.WithWait(wait)) })
}

// stageIncident sets up a deadlock, and a wait chain that ends at a crashed holder.
func stageIncident(active *node) {
	billing, refunds := active.newJob("billing@app-1"), active.newJob("refunds@app-2")
	billing.mustAcquire("accounts/1042", time.Hour)
	refunds.mustAcquire("accounts/2077", time.Hour)
	billing.acquireInBackground("accounts/2077", time.Hour)
	refunds.acquireInBackground("accounts/1042", time.Hour)

	active.newJob("report@cron-1").mustAcquire("nightly/report", 3*time.Second)
	export, backup := active.newJob("export@batch-3"), active.newJob("backup@db-2")
	export.mustAcquire("nightly/report", time.Hour) // granted once the first lease has expired
	active.newJob("report@cron-2").acquireInBackground("nightly/report", time.Second)
	backup.mustAcquire("db/snapshot", time.Hour)
	backup.Close() // leaves its lock behind, as a crash would
	export.acquireInBackground("db/snapshot", time.Hour)
	active.newJob("report@cron-3").acquireInBackground("nightly/report", time.Hour)
	active.awaitBody("/v1/history", `"timeout"`)
	active.awaitBody("/v1/owner?name=report@cron-3", `"connected":false`)
}

// Each question of an on-call engineer is answered by a page that is one click from the overview.
func TestOnCallQuestions(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	inBothModes(t, func(t *testing.T, _ *testCluster, active *node) {
		stageIncident(active)
		active.awaitBody("/metrics", "holdfast_suspected_deadlocks 1")
		tab := browsertest.Open(t, active.url())
		tab.Visit("/")
		saveScreenshots(tab, "overview")
		for _, q := range []struct {
			name, link, drawing string
			answer              []string
		}{
			{"key", "/ui/lock?key=" + url.QueryEscape("nightly/report"), ".lanes .lost", []string{"report@cron-1", "expired", "report@cron-2", "timeout", "History reaches back to"}},
			{"owner", "/ui/owner?name=" + url.QueryEscape("report@cron-3"), ".chain [data-state=root]", []string{"export@batch-3", "db/snapshot", "backup@db-2 disconnected"}},
			{"deadlocks", "/ui/deadlocks", ".cycle", []string{"billing@app-1", "accounts/2077", "refunds@app-2", "accounts/1042"}},
			{"history", "/ui/history?outcome=", ".records", []string{"report@cron-1"}},
		} {
			tab.Visit("/")
			tab.LoadExpecting(q.link, browsertest.Click(`main a[href="`+q.link+`"]`))
			tab.WaitUntil(`document.querySelector("` + q.drawing + `") !== null`)
			tab.MustShow(q.answer...)
			saveScreenshots(tab, q.name)
		}
		if lines := active.allProcs[0].Log.LinesSince(0, func(l harness.Line) bool { return l.Field("event") == "deadlock" }); len(lines) != 1 {
			t.Errorf("the deadlock is logged %d times", len(lines))
		}
	})
}

func saveScreenshots(tab *browsertest.Tab, name string) {
	if *screenshotDir == "" {
		return
	}
	for _, look := range []struct {
		name, theme string
		width       int64
	}{{"phone", "light", 390}, {"dark", "dark", 1280}, {"light", "light", 1280}} {
		tab.Run(browsertest.ColorScheme(look.theme), chromedp.EmulateViewport(look.width, 1152))
		png, err := chromedp.Run(tab.Ctx, chromedp.CaptureScreenshot())
		if err == nil {
			err = os.WriteFile(filepath.Join(*screenshotDir, filepath.Base(tab.T.Name())+"-"+name+"-"+look.name+".png"), png, 0o644)
		}
		if err != nil {
			tab.T.Fatal(err)
		}
	}
}

// Every node is killed in turn. Each history record survives without duplicates, and only one
// process writes its audit line.
func TestHistorySurvivesTheLossOfEveryNode(t *testing.T) {
	t.Parallel()
	const holds = 30 // more than the log's throttle lets through
	inBothModes(t, func(t *testing.T, s *testCluster, active *node) {
		j := active.newJob("nightly")
		for range holds {
			if err := j.mustAcquire("audited/k", time.Minute).Release(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		j.Close() // after a crash it would withdraw its last tickets, which can add a real hold
		active.expectStatus(active.mustDial(), harness.Try("last", time.Second), wire.StatusGranted)
		expectRecords := func(n *node) {
			const path = "/v1/history?local=1"
			n.awaitBody(path, `"released"`) // a peer's history is imported one class of records at a time
			if body := n.awaitBody(path, `"expired"`); strings.Count(body, `"outcome"`) != holds+1 {
				t.Errorf("%s does not have %d records: %s", n.name, holds+1, body)
			}
		}
		for _, n := range s.nodes {
			expectRecords(n)
		}
		for _, n := range s.nodes {
			n.kill()
			n.start()
			expectRecords(n)
			n.awaitState("to rejoin", func(st nodeState) bool { return st.Role != "joining" && st.Active != nil })
		}
		audited := 0
		for _, n := range s.nodes {
			expectRecords(n)
			for _, proc := range n.allProcs {
				audited += len(proc.Log.LinesSince(0, func(l harness.Line) bool { return l.Field("event") == "audit" }))
			}
		}
		if audited != holds {
			t.Errorf("%d audit lines, want %d", audited, holds)
		}
	}, "HOLDFAST_AUDIT_PREFIXES=audited/")
}

func TestUnreachableNodeShowsItsLastContact(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 2)
	since := func(state string) time.Time {
		var view struct{ Nodes []struct{ Since time.Time } }
		if err := json.Unmarshal([]byte(s.nodes[0].awaitBody("/v1/cluster", state)), &view); err != nil {
			t.Fatal(err)
		}
		return view.Nodes[1].Since
	}
	standby := since(`"role":"standby"`)
	time.Sleep(time.Second) // several heartbeat intervals
	s.nodes[1].kill()
	if lost := since(`"alive":false`); !lost.After(standby) {
		t.Errorf("unreachable since %v, standby since %v", lost, standby)
	}
}
