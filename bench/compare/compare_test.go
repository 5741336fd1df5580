//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	serveFloorIfAsked()
	m.Run()
}

func TestCompare(t *testing.T) {
	dir := t.TempDir()
	o := options{holdfastd: dir + "/holdfastd", root: "../..", python: "/usr/bin/python3", svg: dir + "/chart.svg", rounds: 1, duration: 20 * time.Millisecond, keys: 3001}
	if out, err := exec.Command("go", "-C", "../..", "build", "-buildvcs=false", "-o", o.holdfastd, "./cmd/server").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var table strings.Builder
	if err := compare(o, &table); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Rects []struct{} `xml:"rect"`
	}
	text, _ := os.ReadFile(o.svg)
	measured := regexp.MustCompile(`(?m)^\|[^|]+\|[^|]+\| [1-9]`)
	servers, clients, _ := strings.Cut(table.String(), "| Workload | Client |")
	if got := len(measured.FindAllString(clients, -1)); got != 8 {
		t.Errorf("%d client rates in\n%s", got, clients)
	}
	rows := len(measured.FindAllString(servers, -1))
	if err := xml.Unmarshal(text, &svg); err != nil || rows == 0 || len(svg.Rects) != rows+1 {
		t.Errorf("%v, %d rectangles for\n%s", err, len(svg.Rects), &table)
	}

	// A refusal must never count as an operation: the second run finds its key held.
	node := holdfast(o.holdfastd, 1)
	for _, r := range []row{{start: node, protocol: newNative}, {start: httpPort(node), protocol: newHTTP}, {start: httpPort(node), protocol: newWebSocket}, {start: redis, protocol: newRedis}} {
		s, hold := new(server), load{conns: 1, depth: 1, keys: 1}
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
