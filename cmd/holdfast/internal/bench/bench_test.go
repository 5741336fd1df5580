package bench

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(harness.WithPrograms(m, harness.Holdfastd)) }

// shortRunConfig returns the configuration of a small, brief run.
func shortRunConfig(w Workload, addr string) Config {
	c := Defaults(w)
	c.Addr = addr
	c.Session = session.Config{Owner: "test", Software: "test", Timeout: 5 * time.Second}
	c.Connections, c.Duration, c.Warmup = 3, 200*time.Millisecond, 0
	if w == Pipelined || w == Held {
		c.Depth = 8
	}
	if w != Handoff {
		c.Keys = 240
	}
	return c
}

func mustRun(t *testing.T, ctx context.Context, c Config) *Result {
	t.Helper()
	r, err := Run(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// mustMeasure is mustRun for a test that needs a measured operation. A busy machine can stall for
// the whole of a short run, so a run without any response is repeated for twice as long.
func mustMeasure(t *testing.T, ctx context.Context, c Config) *Result {
	t.Helper()
	for {
		r := mustRun(t, ctx, c)
		if r.Operations > 0 || r.Errors != nil || c.Duration > harness.Timeout {
			return r
		}
		c.Duration *= 2
	}
}

func TestWorkloads(t *testing.T) {
	for _, w := range Workloads {
		t.Run(string(w), func(t *testing.T) {
			server := fakeserver.New("fake")
			c := shortRunConfig(w, server.Start(t))
			c.SendTickets = true
			r := mustMeasure(t, t.Context(), c)
			if r.Operations == 0 || r.Rate <= 0 || r.Errors != nil || r.Failure != "" || r.Partial {
				t.Errorf("result %+v", r)
			}
			if l := r.Latency; l.Samples == 0 || l.P50 <= 0 || l.P50 > l.P99 || l.P99 > l.Max {
				t.Errorf("latency %+v", l)
			}
			if n := len(server.Table.BusyKeys()); n != 0 {
				t.Errorf("%d keys left behind", n)
			}
		})
	}
}

// Each slot has its own keys and cycles through all of them.
func TestPipelinedUsesAllKeys(t *testing.T) {
	server := fakeserver.New("fake")
	c := shortRunConfig(Pipelined, "")
	c.Duration = 30 * time.Second
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	keys := map[string]bool{}
	server.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Op == wire.OpAcquire {
			keys[string(r.Key)] = true
		}
		if len(keys) == c.Keys {
			cancel()
		}
		return false
	}
	c.Addr = server.Start(t)
	r := mustRun(t, ctx, c)
	if len(keys) != c.Keys || r.Errors != nil {
		t.Errorf("%d keys used, errors %v; want %d without errors", len(keys), r.Errors, c.Keys)
	}
}

func TestHeldTakesEveryKeyAndCanLeaveThem(t *testing.T) {
	server := fakeserver.New("fake")
	c := shortRunConfig(Held, server.Start(t))
	c.Keys = 1001 // not a multiple of the number of connections
	c.LeaveKeysHeld = true
	r := mustRun(t, t.Context(), c)
	if r.Operations != 1001 || len(server.Table.BusyKeys()) != 1001 {
		t.Errorf("%d acquired, %d held; want 1001 of both", r.Operations, len(server.Table.BusyKeys()))
	}
}

func TestHandoffOrder(t *testing.T) {
	server := fakeserver.New("fake")
	r := mustRun(t, t.Context(), shortRunConfig(Handoff, server.Start(t)))
	o := r.Order
	if o == nil || o.Rounds < minRounds || o.Pairs != 3*o.Rounds || o.Violated() {
		t.Errorf("order %+v", o)
	}
	if r.Operations != uint64(3*o.Rounds) {
		t.Errorf("%d hand-offs in %d rounds of 3 waiters", r.Operations, o.Rounds)
	}
}

// newFaultyQueueServer returns a server with a broken queue. It does not respond to waiting
// acquires itself, but passes their grant functions to onRelease at each release.
func newFaultyQueueServer(onRelease func(waiting []func(token uint64)) (rest []func(token uint64))) *fakeserver.Server {
	server := fakeserver.New("fake")
	queue := make(chan []func(token uint64), 1)
	queue <- nil
	server.Hook = func(c *fakeserver.Conn, r *wire.Request) bool {
		request := *r
		request.Key = []byte(string(r.Key))
		switch {
		case r.Op == wire.OpAcquire && r.Flags&wire.FlagTry != 0:
			c.Reply(r, wire.Reply{Status: wire.StatusGranted, Token: 1})
		case r.Op == wire.OpAcquire:
			queue <- append(<-queue, func(token uint64) {
				c.Reply(&request, wire.Reply{Status: wire.StatusGranted, Token: token})
			})
		case r.Op == wire.OpRelease:
			queue <- onRelease(<-queue)
			c.Reply(r, wire.Reply{Status: wire.StatusReleased})
		default:
			return false
		}
		return true
	}
	return server
}

func TestHandoffDetectsTwoHolders(t *testing.T) {
	server := newFaultyQueueServer(func(waiting []func(uint64)) []func(uint64) {
		for _, grant := range waiting {
			grant(1) // the same token as the first holder's
		}
		return nil
	})
	r := mustRun(t, t.Context(), shortRunConfig(Handoff, server.Start(t)))
	if o := r.Order; o.TwoHolders != 3*o.Rounds || !o.Violated() {
		t.Errorf("order %+v; want every one of 3 grants in each round found out", o)
	}
}

func TestHandoffDetectsLIFOOrder(t *testing.T) {
	token := uint64(1)
	server := newFaultyQueueServer(func(waiting []func(uint64)) []func(uint64) {
		if len(waiting) == 0 {
			return nil
		}
		token++
		waiting[len(waiting)-1](token)
		return waiting[:len(waiting)-1]
	})
	r := mustRun(t, t.Context(), shortRunConfig(Handoff, server.Start(t)))
	if o := r.Order; o.Pairs == 0 || o.Inverted != o.Pairs || o.TwoHolders != 0 || !o.Violated() {
		t.Errorf("order %+v; want every pair inverted", o)
	}
}

func TestOrderCountsInvertedPairs(t *testing.T) {
	for _, c := range []struct {
		grants          []int
		pairs, inverted int
	}{
		{nil, 0, 0},
		{[]int{0, 1, 2}, 3, 0},
		{[]int{1, 0, 2}, 3, 1},
		{[]int{2, 1, 0}, 3, 3},
	} {
		var o Order
		o.addRound(c.grants)
		if o.Pairs != c.pairs || o.Inverted != c.inverted {
			t.Errorf("%v: %d of %d inverted; want %d of %d", c.grants, o.Inverted, o.Pairs, c.inverted, c.pairs)
		}
	}
}

// An interrupted run releases its locks and marks the result as partial.
func TestInterrupted(t *testing.T) {
	for _, w := range Workloads {
		t.Run(string(w), func(t *testing.T) {
			server := fakeserver.New("fake")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var requests atomic.Int32
			server.Hook = func(*fakeserver.Conn, *wire.Request) bool {
				if requests.Add(1) == 100 {
					cancel()
				}
				return false
			}
			c := shortRunConfig(w, server.Start(t))
			c.Duration = time.Hour
			if w == Held {
				c.Keys = MaxKeys
			}
			r := mustRun(t, ctx, c)
			if !r.Partial || r.Errors != nil {
				t.Errorf("result %+v; want a partial one without errors", r)
			}
			if n := len(server.Table.BusyKeys()); n != 0 {
				t.Errorf("%d keys left behind", n)
			}
		})
	}
}

func TestErrorsAreCountedByKind(t *testing.T) {
	for _, c := range []struct {
		workload Workload
		answer   wire.Reply // the response to every acquire
		kind     string
	}{
		{Held, wire.Reply{Status: wire.StatusNotGranted}, "not granted"},
		{Held, wire.Reply{Status: wire.StatusError, Code: wire.CodeLimit}, "error 5: limit reached"},
		{Held, wire.Reply{Status: wire.StatusError, Code: 999}, "unknown error"},
		{Pipelined, wire.Reply{Status: wire.StatusMoved}, "moved"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			server := fakeserver.New("fake")
			server.Hook = func(conn *fakeserver.Conn, r *wire.Request) bool {
				if r.Op == wire.OpAcquire {
					conn.Reply(r, c.answer)
				}
				return r.Op == wire.OpAcquire
			}
			cfg := shortRunConfig(c.workload, server.Start(t))
			cfg.Duration = harness.Timeout // the run ends when every slot has stopped
			r := mustRun(t, t.Context(), cfg)
			want := uint64(240)
			if c.workload == Pipelined {
				want = 24 // each slot stops at its first redirect
			}
			if r.Errors[c.kind] != want || len(r.Errors) != 1 || r.Operations != 0 {
				t.Errorf("errors %v, %d operations; want %d of %q", r.Errors, r.Operations, want, c.kind)
			}
		})
	}
}

func TestLostConnectionsEndTheRunEarly(t *testing.T) {
	for _, w := range Workloads {
		t.Run(string(w), func(t *testing.T) {
			server := fakeserver.New("fake")
			server.Hook = func(c *fakeserver.Conn, r *wire.Request) bool {
				if r.Op == wire.OpAcquire {
					c.Cut()
				}
				return r.Op == wire.OpAcquire
			}
			c := shortRunConfig(w, server.Start(t))
			c.Duration = time.Hour
			r := mustRun(t, t.Context(), c)
			if r.Errors["connection"] == 0 || r.Failure == "" || r.Operations != 0 {
				t.Errorf("result %+v; want lost connections", r)
			}
		})
	}
}

func TestUnresponsiveServerTimesOut(t *testing.T) {
	for _, w := range Workloads {
		t.Run(string(w), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := fakeserver.New("fake")
				server.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool { return r.Op != wire.OpHello }
				c := shortRunConfig(w, "fake:1")
				c.Session.Dial = func(context.Context, string, string) (net.Conn, error) {
					ours, theirs := net.Pipe()
					server.Serve(theirs)
					return ours, nil
				}
				c.Warmup, c.Duration = time.Second, 10*time.Second
				ticks := 0
				c.OnProgress = func(Progress) { ticks++ }
				start := time.Now()
				r := mustRun(t, t.Context(), c)
				took := time.Since(start)
				if r.Errors["no answer"] == 0 || len(r.Errors) != 1 || r.Partial {
					t.Errorf("result %+v; want requests without an answer", r)
				}
				limit := 11*time.Second + drainTimeout
				if w == Handoff {
					limit = 11*time.Second + time.Minute
				} else if w == Held {
					limit = benchLease
				}
				if took > limit {
					t.Errorf("took %v; at most %v", took, limit)
				}
				if w != Handoff && ticks < 9 {
					t.Errorf("%d reports of progress in %v", ticks, took)
				}
			})
		})
	}
}

func TestRunRejectsStandby(t *testing.T) {
	server := fakeserver.New("fake")
	server.Role = wire.RoleStandby
	server.Node, server.Active = "n2", "10.0.0.1:7620"
	_, err := Run(t.Context(), shortRunConfig(Closed, server.Start(t)))
	if want := "node n2 is standby: name the active, 10.0.0.1:7620"; err == nil || err.Error() != want {
		t.Errorf("error %v; want %s", err, want)
	}
}

func TestValidateReportsEveryProblem(t *testing.T) {
	c := Config{Workload: Pipelined, Connections: 0, Depth: 70_000, Keys: -1, Duration: 0, Warmup: -1}
	err := c.Validate()
	if err == nil {
		t.Fatal("no error")
	}
	for _, name := range []string{"connections: 0; must be 1 to 10000", "depth: 70000; must be 1 to 65536", "keys: -1", "duration: 0s", "warmup: -1ns"} {
		if !strings.Contains(err.Error(), name) {
			t.Errorf("%v: does not mention %q", err, name)
		}
	}
	for _, w := range Workloads {
		if c := Defaults(w); c.Validate() != nil {
			t.Errorf("the defaults of %s: %v", w, c.Validate())
		}
	}
}

// An acquire and release pair allocates nothing.
func TestPairAllocatesNothing(t *testing.T) {
	r := &run{cfg: Defaults(Closed), startedAt: time.Now(), keyGen: newKeyGenerator()}
	r.cfg.SendTickets = true
	r.startMeasuring()
	w := &worker{run: r, slots: newSlots(0, 1), latencyHist: newHistogram()}
	s := &w.slots[0]
	granted := &wire.Reply{Op: wire.OpAcquire, Status: wire.StatusGranted, Token: 1}
	released := &wire.Reply{Op: wire.OpRelease, Status: wire.StatusReleased}
	buf := make([]byte, 0, 256)
	if n := testing.AllocsPerRun(1000, func() {
		w.stepPair(s, nil, 0, 16)
		buf = wire.AppendRequest(buf[:0], &s.req)
		w.stepPair(s, granted, time.Microsecond, 16)
		buf = wire.AppendRequest(buf[:0], &s.req)
		w.stepPair(s, released, time.Microsecond, 16)
	}); n != 0 {
		t.Errorf("%v allocations per operation", n)
	}
}
