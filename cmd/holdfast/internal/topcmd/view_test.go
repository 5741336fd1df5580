package topcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/clipperhouse/displaywidth"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clustercmd"
	"holdfast/cmd/holdfast/internal/goldentest"
	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/cmd/holdfast/internal/keycmd"
	"holdfast/internal/base/membership"
)

func newTestTopSample() *topSample {
	s := &topSample{
		takenAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		node:    httpapi.Node{Name: "n2", Role: "active", Held: 1234, Waiters: 31, Sessions: 87},
		status: &clustercmd.ClusterStatus{Health: "Degraded: n1 was shut down.", Nodes: []clustercmd.NodeStatus{
			{Name: "n1"},
			{Name: "n2", Alive: true, Role: "active"},
			{Name: "n3", Alive: true, Role: "standby"},
		}},
		totalKeys: 1240, rates: &topRates{granted: 4982.4, released: 4980, notGranted: 3.5, lost: 0.25}, grantRates: []float64{0, 1000, 2500, 4982},
	}
	for i, key := range []string{"billing/1", "東京/支払い/非常に長い名前のロックのキーです", "evil\u202e"} {
		s.keys = append(s.keys, httpapi.Item{Key: key, State: "held", Mode: "exclusive", Slots: 1, Holders: 1, Owner: "web-1",
			HeldFor: 75, Lease: 12.3, Waiters: 30 - 15*i, OldestWait: 70})
	}
	return s
}

func TestTopFrames(t *testing.T) {
	for name, v := range map[string]topView{
		"top-80":    {width: 80, height: 12},
		"top-120":   {width: 120, height: 12, prefix: "billing/", paused: true},
		"top-stale": {width: 80, height: 8, sampleErr: "no node is active: http://10.0.0.1:7621: no answer in time; http://10.0.0.3:7621: no active"},
		"top-tiny":  {width: 30, height: 3},
	} {
		v.sample, v.sortColumn, v.interactive = newTestTopSample(), "oldest-wait", true
		lines := v.render()
		if len(lines) > v.height {
			t.Errorf("%s has %d lines", name, len(lines))
		}
		var out strings.Builder
		for _, line := range lines {
			fmt.Fprintln(&out, line.plainText())
		}
		goldentest.Check(t, "../../testdata/output/"+name+".txt", out.String())
		for i, line := range lines {
			if width := displaywidth.String(line.plainText()); width > v.width && i > 3 && i < len(lines)-1 { // the terminal truncates the other lines
				t.Errorf("%s: %q has %d columns", name, line.plainText(), width)
			}
		}
	}
}

func TestTopShowsTheFreeResourcesOfAPool(t *testing.T) {
	v := topView{width: minWidthForState}
	for free, want := range map[int]string{12: " 12 free ", 1000: " 1,000 free "} {
		pool := httpapi.Item{Key: "lab", Mode: httpapi.ModePool, Free: free}
		if row := v.formatColumns(keycmd.KeyTableRow(&pool)); !strings.Contains(row, want) {
			t.Errorf("%q lacks %q", row, want)
		}
	}
}

// A paused top shows only samples that the user requested. A sample in an outdated sort order is
// never shown.
func TestApplySample(t *testing.T) {
	for name, c := range map[string]struct {
		paused bool
		got    sampleResult
		shown  bool
	}{
		"the next one":                  {false, sampleResult{sortColumn: "waiters"}, true},
		"in an order of before":         {false, sampleResult{sortColumn: "key"}, false},
		"paused":                        {true, sampleResult{sortColumn: "waiters"}, false},
		"paused, and asked for":         {true, sampleResult{sortColumn: "waiters", requested: true}, true},
		"paused, in an order of before": {true, sampleResult{sortColumn: "key", requested: true}, false},
	} {
		screen := topScreen{view: &topView{sortColumn: "waiters", paused: c.paused, sample: new(topSample)}}
		c.got.sample = new(topSample)
		screen.applySample(c.got)
		if shown := screen.view.sample == c.got.sample; shown != c.shown {
			t.Errorf("%s: shown %v, want %v", name, shown, c.shown)
		}
	}
}

func TestTopCallsNoNodeActiveWithoutAQuorum(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		view := membership.View{Raft: &membership.Raft{Term: 2, Voters: 3, Reachable: 3, Missing: 1}}
		for i, role := range []string{"", "active", ""} {
			name, alive := fmt.Sprint("n", i), role != ""
			view.Raft.Members = append(view.Raft.Members, membership.Member{Name: name, Voter: true, Alive: alive})
			view.Nodes = append(view.Nodes, membership.Peer{Name: name, Self: alive, Alive: alive, Role: role, Synced: true, Version: "v0.2.0", Disk: "ok"})
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(view)
	}))
	defer node.Close()
	base, _ := url.Parse(node.URL)
	c := httpapi.New(httpapi.Config{Bases: []*url.URL{base}, AuthToken: func() string { return "" }})
	defer c.Close()
	sample, err := (&topSampler{client: c}).takeSample(t.Context(), "key")
	screen := topScreen{view: &topView{sample: newTestTopSample(), width: 120, height: 30}}
	screen.applySample(sampleResult{sample: sample, err: err})
	lines := screen.view.render()
	var status strings.Builder
	cmd := clustercmd.NewStatusCmd(cli.NewApp("test", nil, &status, io.Discard))
	cmd.SetArgs([]string{"--http", node.URL})
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	cmd.Execute() // fails, because no node is active
	health, _, _ := strings.Cut(status.String(), "\n")
	if lines[0].plainText() != "holdfast  n0 down   n1 no quorum   n2 down" || lines[1].plainText() != health {
		t.Errorf("%v; status has %q", lines[:2], health)
	}
}
