//go:build linux

// Compare measures Holdfast, Redis and two floors (servers without any lock logic) with one
// load generator on loopback. It prints a Markdown table and draws it as an SVG.
// A second table has the rates of the client libraries.
// docs/internals/performance.md describes the method; "make compare" runs it.
// With -instructions it counts the server's instructions per lock instead, as "make bench-cost" does.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"regexp"
	"slices"
	"time"
)

type options struct {
	holdfastdPath string
	baselinePath  string
	repoRoot      string
	rounds        int
	duration      time.Duration
	heldKeys      int
	titleFilter   string
	svgPath       string
	instructions  bool
	functions     int
}

func main() {
	serveBaselineIfRequested()
	var o options
	flag.StringVar(&o.holdfastdPath, "holdfastd", "../bin/holdfastd", "the server to measure")
	flag.StringVar(&o.baselinePath, "baseline", "", "add the holdfastd at this `path` to the native workloads; without Redis as the first row, the ratios are taken against it")
	flag.StringVar(&o.repoRoot, "root", "..", "the repository, for the Python and JavaScript clients")
	flag.IntVar(&o.rounds, "rounds", 5, "runs of each case")
	flag.DurationVar(&o.duration, "duration", 1500*time.Millisecond, "measured time of one run")
	flag.IntVar(&o.heldKeys, "keys", 1_000_000, "keys to acquire and hold")
	flag.StringVar(&o.titleFilter, "only", "", "run only the workloads whose title matches this `regexp`")
	flag.StringVar(&o.svgPath, "svg", "", "write the chart to this `file`")
	flag.BoolVar(&o.instructions, "instructions", false, "only count the instructions per lock of -holdfastd and -baseline; needs valgrind")
	flag.IntVar(&o.functions, "functions", 0, "with -instructions, list this many of the costliest functions")
	flag.Parse()
	run := compare
	if o.instructions {
		run = reportInstructions
	}
	if err := run(o, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// workload is a group of rows that are compared. The ratios of servers are taken against the first.
type workload struct {
	title string
	rows  []*row
}

// row is one measured case: a server and the load that it receives.
type row struct {
	name        string
	start       serverStarter
	protocol    func() protocol
	clientBench clientBenchmark // if set, replaces the load generator and its protocol
	reference   *row            // for a client: the Redis library that its ratio is taken against, if any
	load        loadSpec
	samples     []sample // one per round
}

func serverWorkloads(o options) []workload {
	single, pipelined := loadSpec{conns: 1, pipelineDepth: 1, duration: o.duration}, loadSpec{conns: 8, pipelineDepth: 128, duration: o.duration}
	fifty, socket := loadSpec{conns: 50, pipelineDepth: 1, duration: o.duration}, loadSpec{conns: 1, pipelineDepth: 128, duration: o.duration}
	hold := loadSpec{conns: 8, pipelineDepth: 128, heldKeys: o.heldKeys}
	node, tlsNode := holdfastStarter(o.holdfastdPath, inMemory), holdfastTLSStarter(o.holdfastdPath)
	on := func(name string, s serverStarter, p func() protocol, l loadSpec) *row {
		return &row{name: name, start: s, protocol: p, load: l}
	}
	withBaseline := func(title string, rows []*row) workload {
		if o.baselinePath != "" {
			rows = slices.Insert(rows, 0,
				on("Baseline", holdfastStarter(o.baselinePath, inMemory), newNative, rows[0].load),
				on("Baseline, TLS", holdfastTLSStarter(o.baselinePath), newNative, rows[0].load))
		}
		return workload{title, rows}
	}
	withFsync := func(title string, l loadSpec) workload {
		rows := []*row{on("Redis", startDurableRedis, newRedis, l), on("Holdfast", holdfastStarter(o.holdfastdPath), newNative, l)}
		if o.baselinePath != "" {
			rows = append(rows, on("Baseline", holdfastStarter(o.baselinePath), newNative, l))
		}
		return workload{title, rows}
	}
	threeNodes := func(title string, l loadSpec) workload {
		rows := []*row{
			on("Holdfast, Raft mode", clusterStarter(o.holdfastdPath, "raft"), newNative, l),
			on("Holdfast, priority mode", clusterStarter(o.holdfastdPath, "priority"), newNative, l),
		}
		if o.baselinePath != "" {
			rows = slices.Insert(rows, 0, on("Baseline, priority mode", clusterStarter(o.baselinePath, "priority"), newNative, l))
			rows = append(rows, on("Baseline, Raft mode", clusterStarter(o.baselinePath, "raft"), newNative, l))
		}
		return workload{title, rows}
	}
	return []workload{
		withFsync("With fsync, 1 × 1", single),
		withFsync("With fsync, 50 × 1", fifty),
		withFsync("With fsync, 8 × 128", pipelined),
		threeNodes("Three nodes, 1 × 1", single),
		threeNodes("Three nodes, 50 × 1", fifty),
		{"In memory, HTTP port", []*row{
			on("net/http floor, 50 × 1", floorStarter("http"), newHTTP, fifty),
			on("Holdfast HTTP, 50 × 1", viaHTTPPort(node), newHTTP, fifty),
			on("Holdfast WebSocket, 1 × 128", viaHTTPPort(node), newWebSocket, socket),
		}},
		withBaseline("In memory, 1 × 1", []*row{
			on("Holdfast", node, newNative, single),
			on("Holdfast, TLS", tlsNode, newNative, single),
			on("TCP echo floor", floorStarter("echo"), newEcho, single),
			on("Redis", startRedis, newRedis, single),
		}),
		withBaseline("In memory, 50 × 1", []*row{
			on("Holdfast", node, newNative, fifty),
			on("Holdfast, TLS", tlsNode, newNative, fifty),
			on("Redis", startRedis, newRedis, fifty),
		}),
		withBaseline("In memory, 8 × 128", []*row{
			on("Holdfast", node, newNative, pipelined),
			on("Holdfast, TLS", tlsNode, newNative, pipelined),
			on("TCP echo floor", floorStarter("echo"), newEcho, pipelined),
			on("Holdfast, journal interval", holdfastStarter(o.holdfastdPath, "HOLDFAST_JOURNAL=interval"), newNative, pipelined),
			on("Redis", startRedis, newRedis, pipelined),
		}),
		{"In memory, acquire " + formatThousands(float64(o.heldKeys)) + " keys", []*row{
			on("Redis", startRedis, newRedis, hold),
			on("Holdfast", node, newNative, hold),
		}},
	}
}

// compare runs the benchmarks and writes the report. It runs every row once per round, so that a
// change in the machine's load affects all rows alike.
func compare(o options, out io.Writer) error {
	filter, err := regexp.Compile(o.titleFilter)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	unwanted := func(g workload) bool { return !filter.MatchString(g.title) }
	servers, clients := slices.DeleteFunc(serverWorkloads(o), unwanted), slices.DeleteFunc(clientWorkloads(o), unwanted)
	groups := slices.Concat(servers, clients)
	if len(groups) == 0 || o.rounds < 1 || o.heldKeys < 1 || o.duration <= 0 {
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
		fmt.Fprintf(out, "\nMedians of %d rounds. %s.\n\n", o.rounds, describeMachine())
	}
	if len(clients) > 0 {
		writeClientTable(out, clients)
		fmt.Fprintf(out, "\nMedians of %d rounds. %s, %s.\n", o.rounds, describeMachine(), runtimeVersions(o))
	}
	if o.svgPath == "" || len(servers) == 0 {
		return nil
	}
	return os.WriteFile(o.svgPath, renderChart(servers), 0o644)
}

// run starts a fresh server and records one sample.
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
	if r.clientBench != nil {
		return r.clientBench(s.addr, r.load.conns, r.load.duration)
	}
	return r.load.run(s, r.protocol)
}
