//go:build linux

// Compare measures Holdfast, Redis and two floors (servers without any lock logic) with one
// load generator on loopback. It prints a Markdown table and draws it as an SVG.
// A second table has the rates of the client libraries.
// docs/performance.md describes the method; "make compare" runs it.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"time"
)

type options struct {
	holdfastd string
	root      string
	python    string
	rounds    int
	duration  time.Duration
	keys      int
	only      string
	svg       string
}

func main() {
	serveFloorIfAsked()
	var o options
	flag.StringVar(&o.holdfastd, "holdfastd", "../bin/holdfastd", "the server to measure")
	flag.StringVar(&o.root, "root", "..", "the repository, for the Python and JavaScript clients")
	flag.StringVar(&o.python, "python", "/usr/bin/python3", "a Python that has redis-py")
	flag.IntVar(&o.rounds, "rounds", 5, "runs of each case")
	flag.DurationVar(&o.duration, "duration", 1500*time.Millisecond, "measured time of one run")
	flag.IntVar(&o.keys, "keys", 1_000_000, "keys to acquire and hold")
	flag.StringVar(&o.only, "only", "", "run only the workloads whose title contains this `text`")
	flag.StringVar(&o.svg, "svg", "", "write the chart to this `file`")
	flag.Parse()
	if err := compare(o, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// group is one workload. Its first row is the baseline of the others.
type group struct {
	title string
	rows  []*row
}

type row struct {
	name     string
	start    starter
	protocol func() protocol
	program  program // replaces the load generator and its protocol
	load     load
	samples  []sample // by round
}

func plan(o options) []group {
	single, pipelined := load{conns: 1, depth: 1, duration: o.duration}, load{conns: 8, depth: 128, duration: o.duration}
	fifty, socket := load{conns: 50, depth: 1, duration: o.duration}, load{conns: 1, depth: 128, duration: o.duration}
	hold := load{conns: 8, depth: 128, keys: o.keys}
	node := holdfast(o.holdfastd, 1)
	on := func(name string, s starter, p func() protocol, l load) *row {
		return &row{name: name, start: s, protocol: p, load: l}
	}
	return []group{
		{"HTTP port", []*row{
			on("net/http floor, 50 × 1", floor("http"), newHTTP, fifty),
			on("Holdfast HTTP, 50 × 1", httpPort(node), newHTTP, fifty),
			on("Holdfast WebSocket, 1 × 128", httpPort(node), newWebSocket, socket),
		}},
		{"Native, 1 × 1", []*row{
			on("TCP echo floor", floor("echo"), newEcho, single),
			on("Holdfast", node, newNative, single),
			on("Redis", redis, newRedis, single),
		}},
		{"Native, 8 × 128", []*row{
			on("TCP echo floor", floor("echo"), newEcho, pipelined),
			on("Holdfast", node, newNative, pipelined),
			on("Holdfast, journal interval", holdfast(o.holdfastd, 1, "HOLDFAST_JOURNAL=interval"), newNative, pipelined),
			on("Holdfast, journal always", holdfast(o.holdfastd, 1, "HOLDFAST_JOURNAL=always"), newNative, pipelined),
			on("Holdfast, 2 nodes, async", holdfast(o.holdfastd, 2, "HOLDFAST_REPLICATION=async"), newNative, pipelined),
			on("Holdfast, 2 nodes, ack", holdfast(o.holdfastd, 2, "HOLDFAST_REPLICATION=ack"), newNative, pipelined),
			on("Redis", redis, newRedis, pipelined),
		}},
		{"Acquire " + thousands(float64(o.keys)) + " keys", []*row{
			on("Redis", redis, newRedis, hold),
			on("Holdfast", node, newNative, hold),
		}},
	}
}

// compare runs every row once per round, so that a change in the machine's load affects all alike.
func compare(o options, out io.Writer) error {
	unwanted := func(g group) bool { return !strings.Contains(g.title, o.only) }
	servers, clients := slices.DeleteFunc(plan(o), unwanted), slices.DeleteFunc(clientPlan(o), unwanted)
	groups := slices.Concat(servers, clients)
	if len(groups) == 0 || o.rounds < 1 || o.keys < 1 || o.duration <= 0 {
		return errors.New("nothing to measure: check -only, -rounds, -keys and -duration")
	}
	for round := range o.rounds {
		log.Printf("round %d of %d", round+1, o.rounds)
		for _, g := range groups {
			for _, r := range g.rows {
				if err := r.run(); err != nil {
					return fmt.Errorf("%s: %s: %w", g.title, r.name, err)
				}
			}
		}
	}
	if len(servers) > 0 {
		writeTable(out, servers)
		fmt.Fprintf(out, "\nMedians of %d rounds. %s.\n\n", o.rounds, machine())
	}
	if len(clients) > 0 {
		writeClientTable(out, clients)
		fmt.Fprintf(out, "\nMedians of %d rounds. %s, %s.\n", o.rounds, machine(), runtimes(o.python))
	}
	if o.svg == "" || len(servers) == 0 {
		return nil
	}
	return os.WriteFile(o.svg, chart(servers), 0o644)
}

// run measures a fresh server once.
func (r *row) run() error {
	s := new(server)
	defer s.stop()
	if err := r.start(s); err != nil {
		return err
	}
	got, err := r.measure(s)
	r.samples = append(r.samples, got)
	return err
}

func (r *row) measure(s *server) (sample, error) {
	if r.program != nil {
		return r.program(s.addr, r.load.conns, r.load.duration)
	}
	return r.load.run(s, r.protocol)
}
