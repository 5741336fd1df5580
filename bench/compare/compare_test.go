//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

func TestMain(m *testing.M) {
	serveBaselineIfRequested()
	os.Exit(harness.WithPrograms(m, harness.Holdfastd).Run())
}

func TestCompare(t *testing.T) {
	harness.Need(t, "redis-server", "python3", "node", "npm")
	dir := t.TempDir()
	o := options{holdfastdPath: harness.Holdfastd.Path(), repoRoot: "../..", baselinePath: harness.Holdfastd.Path(), svgPath: dir + "/chart.svg", rounds: 1, duration: 20 * time.Millisecond, heldKeys: 3001}
	var table strings.Builder
	if err := compare(o, &table); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Rects []struct{} `xml:"rect"`
	}
	text, _ := os.ReadFile(o.svgPath)
	measured := regexp.MustCompile(`(?m)^\|[^|]+\|[^|]+\| [1-9]`)
	servers, clients, _ := strings.Cut(table.String(), "| Workload | Client |")
	if got := len(measured.FindAllString(clients, -1)); got != 14 {
		t.Errorf("%d client rates in\n%s", got, clients)
	}
	for pattern, want := range map[string]int{
		`\| Python \|.*\) of redis-py \|`:    4,
		`\| JavaScript \|.*\) of ioredis \|`: 2,
		`\| Baseline \| [\d,]+ \| 1 \|`:      3,
		`\| Baseline, TLS \|`:                3,
		`\| Baseline, \w+ mode \|`:           4,
		`redis-py \d.*, ioredis \d`:          1,
	} {
		if got := len(regexp.MustCompile(pattern).FindAllString(table.String(), -1)); got != want {
			t.Errorf("%d matches of %s, want %d, in\n%s", got, pattern, want, &table)
		}
	}
	rows := len(measured.FindAllString(servers, -1))
	if err := xml.Unmarshal(text, &svg); err != nil || rows == 0 || len(svg.Rects) != rows+1 {
		t.Errorf("%v, %d rectangles for\n%s", err, len(svg.Rects), &table)
	}

	// A refusal must never count as an operation: the second run finds its key held.
	node := holdfastStarter(o.holdfastdPath)
	for _, r := range []row{{start: node, protocol: newNative}, {start: viaHTTPPort(node), protocol: newHTTP}, {start: viaHTTPPort(node), protocol: newWebSocket}, {start: startRedis, protocol: newRedis}} {
		s, hold := new(server), loadSpec{conns: 1, pipelineDepth: 1, heldKeys: 1}
		defer s.stop()
		if err := r.start(s); err != nil {
			t.Fatal(err)
		}
		_, first := hold.run(s, r.protocol)
		if _, second := hold.run(s, r.protocol); first != nil || second == nil {
			t.Errorf("%T: %v, then %v", r.protocol(), first, second)
		}
	}
}
