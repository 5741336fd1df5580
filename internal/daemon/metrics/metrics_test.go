package metrics_test

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/daemon/metrics"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/replica"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lastReplySink keeps the last reply of a session.
type lastReplySink struct{ last locks.Reply }

func (s *lastReplySink) Push(r *locks.Reply) { s.last = *r }

// testNode is a node whose clock moves only when a test advances it.
type testNode struct {
	*node.Node
	now       locks.Time
	clockStep time.Duration // how far each reading advances the clock
	session   *node.Session
	sink      lastReplySink

	certificate func() metrics.Certificate
}

func someCertificate() metrics.Certificate { return metrics.Certificate{Expires: time.Unix(1e9, 0)} }

func newTestNode(t *testing.T, change func(*node.Config)) *testNode {
	t.Helper()
	b := new(testNode)
	cfg := node.Config{Name: "n1", Version: "v1.2.3", Table: locks.DefaultConfig(), Clock: &node.Clock{
		Zero: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC), Now: func() locks.Time { b.now = b.now.Add(b.clockStep); return b.now },
	}}
	if change != nil {
		change(&cfg)
	}
	var err error
	if b.Node, err = node.New(cfg); err != nil {
		t.Fatal(err)
	}
	b.session = b.Open(locks.Origin{Owner: "ann", Transport: "native"}, &b.sink)
	return b
}

func (n *testNode) do(c locks.Command) locks.Reply {
	n.session.Do([]locks.Command{c})
	return n.sink.last
}

func (n *testNode) acquire(key string) locks.Token {
	return n.do(locks.Command{Op: locks.OpAcquire, Key: []byte(key), Lease: time.Minute}).Token
}

// scrape returns the value of every holdfast_ series, without that prefix.
func (n *testNode) scrape(t *testing.T) map[string]float64 {
	t.Helper()
	rec := httptest.NewRecorder()
	metrics.Handler(n.Node, n.certificate, nil).ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
	if rec.Code != 200 {
		t.Fatalf("status %d: %s", rec.Code, rec.Body)
	}
	all := map[string]float64{}
	for line := range strings.Lines(rec.Body.String()) {
		at := strings.LastIndexByte(line, ' ')
		if strings.HasPrefix(line, "holdfast_") {
			v, err := strconv.ParseFloat(strings.TrimSpace(line[at+1:]), 64)
			if err != nil {
				t.Fatal(err)
			}
			all[strings.TrimPrefix(line[:at], "holdfast_")] = v
		}
	}
	return all
}

// Each action changes the listed series by the given amounts.
func TestActionsChangeMetrics(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(b *testNode)
		want map[string]float64
	}{
		"a grant": {func(b *testNode) { b.acquire("k") },
			map[string]float64{"keys": 1, "held": 1, `requests_total{op="acquire",status="granted",transport="native"}`: 1,
				`request_duration_seconds_count{op="acquire",transport="native"}`: 1, `acquire_wait_seconds_count{result="granted"}`: 1}},
		"a waiter": {func(b *testNode) { b.acquire("k"); b.acquire("k") },
			map[string]float64{"keys": 1, "held": 1, "waiters": 1, `requests_total{op="acquire",status="granted",transport="native"}`: 1,
				`request_duration_seconds_count{op="acquire",transport="native"}`: 2}},
		"a grant after a wait": {func(b *testNode) {
			token := b.acquire("k")
			b.acquire("k")
			b.now = b.now.Add(30 * time.Millisecond)
			b.do(locks.Command{Op: locks.OpRelease, Key: []byte("k"), Token: token})
		}, map[string]float64{`acquire_wait_seconds_sum{result="granted"}`: 0.03, `acquire_wait_seconds_count{result="granted"}`: 2,
			`acquire_wait_seconds_bucket{result="granted",le="0.02"}`: 1, `acquire_wait_seconds_bucket{result="granted",le="0.05"}`: 2}},
		"a wait in vain": {func(b *testNode) {
			b.acquire("k")
			b.do(locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Wait: time.Second})
			b.now = b.now.Add(time.Second)
			b.RunDue()
		}, map[string]float64{`acquire_wait_seconds_sum{result="timeout"}`: 1, `requests_total{op="acquire",status="not-granted",transport="native"}`: 1}},
		"a slow request": {func(b *testNode) { // time passes between the request and the decision
			b.clockStep = 3 * time.Millisecond
			b.acquire("k")
			b.clockStep = 0
		}, map[string]float64{`request_duration_seconds_bucket{op="acquire",transport="native",le="0.002"}`: 0,
			`request_duration_seconds_bucket{op="acquire",transport="native",le="0.02"}`: 1}},
		"a release": {func(b *testNode) { b.do(locks.Command{Op: locks.OpRelease, Key: []byte("k"), Token: b.acquire("k")}) },
			map[string]float64{"keys": 0, "held": 0, `requests_total{op="release",status="released",transport="native"}`: 1, "expired_total": 0}},
		"a hold": {func(b *testNode) {
			token := b.acquire("k")
			b.now = b.now.Add(2 * time.Second)
			b.do(locks.Command{Op: locks.OpRelease, Key: []byte("k"), Token: token})
		}, map[string]float64{"hold_seconds_sum": 2, "hold_seconds_count": 1, `hold_seconds_bucket{le="1"}`: 0, `hold_seconds_bucket{le="2"}`: 1}},
		"an expiry": {func(b *testNode) { b.acquire("k"); b.now = b.now.Add(2 * time.Minute); b.RunDue() },
			map[string]float64{"keys": 0, "held": 0, "expired_total": 1}},
		"a force-release": {func(b *testNode) { b.do(locks.Command{Op: locks.OpForce, Key: []byte("k"), Token: b.acquire("k")}) },
			map[string]float64{"held": 0, "forced_total": 1, `requests_total{op="force",status="force-done",transport="native"}`: 1}},
		"a limit": {func(b *testNode) { b.acquire("a"); b.acquire("b"); b.acquire("c") },
			map[string]float64{"keys": 2, `limit_rejections_total{limit="keys"}`: 1}},
		"a connection refused": {func(b *testNode) { b.NoteLimit(node.LimitConnections, "10.0.0.9:1") },
			map[string]float64{`limit_rejections_total{limit="connections"}`: 1}},
		"an auth token refused": {func(b *testNode) { b.Note(feed.Notice{Type: feed.Auth}) },
			map[string]float64{"auth_failures_total": 1}},
		"a client that does not read": {func(b *testNode) { b.NoteLimit(node.LimitOutput, "10.0.0.9:1") },
			map[string]float64{"slow_consumers_total": 1, `limit_rejections_total{limit="output"}`: 1, `limit_rejections_total{limit="connections"}`: 0}},
		"a redirect": {func(b *testNode) { b.NoteRedirect() },
			map[string]float64{`redirects_total{transport="http"}`: 1, `redirects_total{transport="native"}`: 0}},
		"many tokens refused": {func(b *testNode) {
			for range 1000 { // far more than the feed retains
				b.Note(feed.Notice{Type: feed.Auth})
			}
		}, map[string]float64{"auth_failures_total": 1000}},
		"a client": {func(b *testNode) { b.Open(locks.Origin{Transport: "ws"}, new(lastReplySink)) },
			map[string]float64{`connections{transport="ws"}`: 1, `connections{transport="native"}`: 0}},
		"a stop": {func(b *testNode) { b.SetStopping() },
			map[string]float64{`role{role="active"}`: -1, `role{role="stopping"}`: 1}},
		"more grants than ticks": {func(b *testNode) { b.acquire("k"); b.acquire("l") }, // the clock does not move, so tokens run ahead of it
			map[string]float64{"token_ahead_seconds": 1e-6}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, func(c *node.Config) { c.Table.MaxKeys = 2 })
			before := b.scrape(t)
			c.act(b)
			after := b.scrape(t)
			for series, want := range c.want {
				if _, found := after[series]; !found {
					t.Errorf("no series %s", series)
				} else if got := after[series] - before[series]; got < want-1e-9 || got > want+1e-9 {
					t.Errorf("%s changed by %v, want %v", series, got, want)
				}
			}
		})
	}
}

// droppingLinks discards the engine's link actions, and leaves other actions to the node.
type droppingLinks struct{}

func (droppingLinks) Push(a replica.Action) bool {
	switch a.(type) {
	case replica.Send, replica.Wake, replica.CloseLink, replica.Redial:
		return true
	}
	return false
}

// withSilentPeer configures a two-node cluster whose other node never responds.
func withSilentPeer(c *node.Config) {
	m := replica.DefaultConfig()
	m.Names = []string{"n1", "n2"}
	c.Cluster = &node.Cluster{Machine: m}
}

// advance moves the clock by d in small steps, so that the node does not detect a stall.
func (n *testNode) advance(d time.Duration) {
	for end := n.now.Add(d); n.now < end; {
		n.now = n.now.Add(50 * time.Millisecond)
		n.RunDue()
	}
}

// A node that reaches no peer becomes active, and the metrics show the change.
func TestChangeOfRole(t *testing.T) {
	b := newTestNode(t, withSilentPeer)
	b.Connect(droppingLinks{})
	before := b.scrape(t)
	b.advance(replica.DefaultConfig().StartGrace + 5*time.Second) // no dial fails, so the peer may only be distant
	after := b.scrape(t)
	var changes float64
	for series, v := range after {
		if strings.HasPrefix(series, `role_changes_total{`) && strings.Contains(series, `to="active"`) {
			changes += v
		}
		if _, existed := before[series]; !existed {
			t.Errorf("%s did not start at 0, so Prometheus sees no increase", series)
		}
	}
	up, known := after[`peer_up{peer="n2"}`]
	if changes != 1 || after[`role{role="active"}`] != 1 || after["epoch"] <= before["epoch"] || up != 0 || !known {
		t.Errorf("after: %v", after)
	}
}

// Prometheus sees no increase in a series that begins at 1.
func TestEveryResponseIsCountedFromZero(t *testing.T) {
	fresh := newTestNode(t, nil).scrape(t)
	names := strings.Join(slices.Collect(maps.Keys(fresh)), "\n")
	for _, code := range locks.Codes() {
		isResponse := code != locks.Queued && code != locks.Lost && code != locks.ContendedPush
		if exported := strings.Contains(names, fmt.Sprintf("status=%q", code)); exported != isResponse {
			t.Errorf("%v is exported: %v", code, exported)
		}
	}
	b := newTestNode(t, nil)
	b.acquire("held")
	for _, op := range []locks.Op{locks.OpAcquire, locks.OpRelease, locks.OpExtend, locks.OpCancel, locks.OpCancelTicket, locks.OpForce, locks.OpRemoveWaiter} {
		for _, c := range []locks.Command{{Key: []byte("held"), Flags: locks.Try}, {Key: []byte("free"), Lease: -1}, {}} {
			c.Op = op
			b.do(c)
		}
	}
	for series := range b.scrape(t) {
		if _, existed := fresh[series]; !existed {
			t.Errorf("%s did not start at 0", series)
		}
	}
}

// The number of series does not depend on the keys or owners in use.
func TestSeriesAreConstant(t *testing.T) {
	b := newTestNode(t, nil)
	before := len(b.scrape(t))
	sink := new(lastReplySink)
	for i := range 100_000 {
		s := b.Open(locks.Origin{Owner: fmt.Sprint("owner-", i), Transport: "native"}, sink)
		s.Do([]locks.Command{{Op: locks.OpAcquire, Key: fmt.Append(nil, "key-", i), Lease: time.Minute}})
	}
	after := b.scrape(t)
	if len(after) != before || after["held"] != 100_000 || after[`connections{transport="native"}`] != 100_001 {
		t.Errorf("%d series before, %d after, %v held", before, len(after), after["held"])
	}
}

// histogramSuffix matches the suffixes of a histogram's series.
var histogramSuffix = regexp.MustCompile("_seconds_(bucket|sum|count)$")

// docs/running/monitoring.md lists exactly the metrics that a node exports.
func TestDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/running/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, m := range regexp.MustCompile("(?m)^\\| `holdfast_([a-z_]+)").FindAllSubmatch(page, -1) {
		documented = append(documented, string(m[1]))
	}
	b := newTestNode(t, withSilentPeer)
	b.Connect(droppingLinks{})
	b.certificate = someCertificate
	b.advance(10 * time.Second)
	var live []string
	for series := range b.scrape(t) {
		name, _, _ := strings.Cut(series, "{")
		live = append(live, histogramSuffix.ReplaceAllString(name, "_seconds"))
	}
	slices.Sort(documented)
	slices.Sort(live)
	if live = slices.Compact(live); !slices.Equal(documented, live) {
		t.Errorf("documented: %v\nlive: %v", documented, live)
	}
}

func TestConcurrentScrapesAreLimited(t *testing.T) {
	b := newTestNode(t, nil)
	entered, proceed := make(chan struct{}, 5), make(chan struct{})
	handler := metrics.Handler(b.Node, func() metrics.Certificate { entered <- struct{}{}; <-proceed; return someCertificate() }, nil)
	statuses := make(chan int, 5)
	for i := range 5 {
		go func() {
			rec := httptest.NewRecorder()
			handler.ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
			statuses <- rec.Code
		}()
		select {
		case <-entered:
			defer func() { <-statuses }()
			if i == 4 {
				t.Error("a fifth scrape was admitted")
			}
		case status := <-statuses:
			if i != 4 || status != 503 {
				t.Errorf("scrape %d: status %d", i+1, status)
			}
		}
	}
	close(proceed)
}
