package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/cmd/holdfast/internal/bench"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

var shortBenchArgs = []string{"-c", "2", "-d", "8", "--keys", "64", "-t", "1s", "--warmup", "10ms"}

func TestBenchTable(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	o := s.runCLI(append([]string{"bench", "--addr", s.nativeAddr, "-w", "closed,pipelined,handoff,held"}, shortBenchArgs...)...)
	number, latency := `\d+`, `\d+(\.\d+)?(µs|ms|s)`
	row := func(name, depth string) string {
		return name + ` +2 +` + depth + ` +` + number + strings.Repeat(` +`+latency, 5) + " +0\n"
	}
	want := regexp.MustCompile(`^WORKLOAD +CONNS +DEPTH +OPS/S +P50 +P90 +P99 +P99.9 +MAX +ERRORS\n` +
		row("closed", "1") + row("pipelined", "8") +
		row("handoff", "1") + `  \d+ rounds; 0 of \d+ pairs of waiters out of order; 0 times two holders\n` +
		row("held", "8") + "  64 of 64 keys held\n$")
	if o.code != 0 || o.stderr != "" || !want.MatchString(o.stdout) {
		t.Errorf("%+v", o)
	}
}

func TestBenchJSON(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	o := s.runCLI(append([]string{"bench", "--addr", s.nativeAddr, "-w", "pipelined,handoff", "--tickets", "-o", "json"}, shortBenchArgs...)...)
	var got struct{ Results []bench.Result }
	if err := json.Unmarshal([]byte(o.stdout), &got); err != nil {
		t.Fatal(err, o)
	}
	if o.code != 0 || len(got.Results) != 2 {
		t.Fatalf("%+v", o)
	}
	r := got.Results[0]
	if r.Workload != bench.Pipelined || r.Connections != 2 || r.Depth != 8 || r.Keys != 64 || r.Operation != "acquire+release" ||
		r.Operations == 0 || r.Rate <= 0 || r.Seconds < 0.05 || r.Latency.Samples == 0 || r.Latency.P50 <= 0 || r.Partial {
		t.Errorf("%+v", r)
	}
	if r := got.Results[1]; r.Workload != bench.Handoff || r.Order == nil || r.Order.Rounds == 0 {
		t.Errorf("%+v", r)
	}
}

// bench loads only the single server that the command line names.
func TestBenchTargets(t *testing.T) {
	t.Parallel()
	s := startServer(t) // named in HOLDFAST_ADDRS, which bench must ignore
	standby := fakeserver.New("fake")
	standby.Role, standby.Node, standby.Active = wire.RoleStandby, "n2", s.nativeAddr
	for _, c := range []struct {
		args   []string
		stderr string
	}{
		{nil, "name the server to load with --addr"},
		{[]string{"--addr", s.nativeAddr + ",127.0.0.1:1"}, "2 addresses; a benchmark loads one"},
		{[]string{"--addr", "127.0.0.1:1"}, "127.0.0.1:1: connect: connection refused"},
		{[]string{"--addr", standby.Start(t)}, "node n2 is standby: name the active, " + s.nativeAddr},
		{[]string{"--addr", s.nativeAddr, "-w", "closed,fast"}, `--workload "fast": one or more of [closed pipelined handoff held]`},
		{[]string{"--addr", s.nativeAddr, "-c", "-1"}, "connections: -1; must be 1 to 10000"},
		{[]string{"--addr", s.nativeAddr, "-t", "0s"}, "duration: 0s; must be more than 0"},
		{[]string{"--addr", s.nativeAddr, "-w", "pipelined", "--keys", "10"}, "keys: 10; must be at least one for each of the 1024 outstanding requests"},
	} {
		if o := s.runCLI(append([]string{"bench"}, c.args...)...); o.code != exitFailure || o.stdout != "" || !strings.Contains(o.stderr, c.stderr) {
			t.Errorf("%v: %+v; want %q", c.args, o, c.stderr)
		}
	}
}

func TestBenchReportsFailures(t *testing.T) {
	full := fakeserver.New("fake")
	full.Hook = func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op == wire.OpAcquire {
			c.Reply(r, wire.Reply{Status: wire.StatusError, Code: wire.CodeLimit, Message: []byte("full")})
		}
		return r.Op == wire.OpAcquire
	}
	o := runCLI(t.Context(), nil, append([]string{"bench", "--addr", full.Start(t), "-w", "held"}, shortBenchArgs...)...)
	if o.code != exitProblemFound || !strings.Contains(o.stdout, "  0 of 64 keys held\n  failed requests: 64 error 5: limit reached\n  the server's reason: full\n") {
		t.Errorf("%+v", o)
	}
}

// Ctrl-C prints the measurements so far.
func TestBenchInterrupted(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startCLI("", "bench", "--addr", s.nativeAddr, "-w", "closed,pipelined", "-t", "1h", "--warmup", "0s", "-c", "2", "--progress")
	p.awaitStderr()
	p.signal(syscall.SIGINT)
	o := p.wantExit(130)
	if !regexp.MustCompile(`closed .*\n  interrupted: partial result of \d+\.\ds\n$`).MatchString(o.stdout) {
		t.Errorf("%+v", o)
	}
}
