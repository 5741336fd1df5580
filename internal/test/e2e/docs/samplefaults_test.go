//go:build linux

package docs

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The kinds of sample on the clients' pages, by the key that each takes.
const (
	blockSample = "reports/daily"
	trySample   = "cache/rebuild"
	jobSample   = "jobs/sync-orders"
	leadSample  = "scheduler"
)

// sample is a program from a client's page, and what the page says about it.
type sample struct {
	kind           string
	command        string
	handlesSIGTERM bool // it stops the work and releases
	reportsRelease bool // it fails if only the release does
}

// trial is one run of a sample, on a node of its own.
type trial struct {
	*reader
	sample
	node *harness.Server
}

func runUnderFaults(r *reader, samples []sample) {
	for name, fault := range map[string]func(trial){
		"no fault":               trial.noFault,
		"a busy key":             trial.busyKey,
		"a frozen node":          trial.frozenNode,
		"frozen during the work": trial.frozenDuringWork,
		"work that fails":        trial.failingWork,
		"a lost lock":            trial.lostLock,
		"SIGTERM":                trial.sigterm,
	} {
		var trials sync.WaitGroup // they mostly wait
		for _, s := range samples {
			trials.Go(func() {
				r.t.Run(name+"/"+s.kind, func(t *testing.T) {
					node := harness.StartServer(t, harness.Holdfastd)
					env := append(slices.Clone(r.env), "HOLDFAST_ADDRS="+node.NativeAddr, "HOLDFAST_HTTP_ADDRS="+node.HTTPAddr)
					fault(trial{&reader{t: t, dir: r.dir, env: env}, s, node})
				})
			})
		}
		trials.Wait()
	}
}

// checkOutlastsLease checks that a block sample keeps its lock for longer than the default lease, here 3 s.
func checkOutlastsLease(r *reader, command string) {
	r.t.Run("work that outlasts the lease", func(t *testing.T) {
		node := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_DEFAULT_LEASE=3s")
		x := &reader{t: t, dir: r.dir, env: append(slices.Clone(r.env), "HOLDFAST_ADDRS="+node.NativeAddr, "HOLDFAST_HTTP_ADDRS="+node.HTTPAddr)}
		p := x.start(command).expect("^working")
		x.start("holdfast run --wait 4s " + blockSample + " -- true").expectExit(75)
		p.send("return").expectExit(0)
	})
}

func (x trial) startWork() *terminal { return x.start(x.command).expect("^working") }

func (x trial) checkHeld(want bool) {
	x.t.Helper()
	reply := harness.Dial(x.t, x.node.NativeAddr, "").RoundTrip(harness.Try(x.kind, time.Minute))
	if held := reply.Status != wire.StatusGranted; held != want {
		x.t.Errorf("held: %v, want %v", held, want)
	}
}

// freeze returns once the node has stopped.
func (x trial) freeze() {
	x.node.Signal(syscall.SIGSTOP)
	x.t.Cleanup(x.node.Kill)
	harness.Poll(x.t, "the node to stop", func() bool {
		return unix.Waitid(unix.P_PID, x.node.Cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil) == nil
	})
}

func (x trial) noFault() {
	p := x.startWork()
	x.checkHeld(true)
	if x.kind != leadSample { // that one need not end
		p.send("return").expectExit(0)
		x.checkHeld(x.kind == jobSample)
	}
}

func (x trial) busyKey() {
	holder := harness.Dial(x.t, x.node.NativeAddr, "")
	token := holder.MustAcquire(x.kind, time.Minute)
	p := x.start(x.command)
	switch x.kind {
	case trySample:
		p.expect("^skipped: busy").expectExit(0)
	case jobSample:
		p.expectExit(0)
	default:
		x.awaitOutput("holdfast ls -o json", `"waiters":1\b`)
		x.start("holdfast release " + x.kind + " " + strconv.FormatUint(token, 10)).expectExit(0)
		p.expect("^working")
	}
}

func (x trial) frozenNode() {
	x.freeze()
	p := x.start(x.command)
	switch x.kind {
	case trySample:
		p.expect("^skipped: unavailable").expectExit(0)
	case leadSample:
		x.start("! holdfast ping").expectExit(0) // by now a connection attempt has timed out
		x.node.Signal(syscall.SIGCONT)
		p.expect("^working")
	default:
		p.expect("no active node").expectExit(1)
	}
}

func (x trial) frozenDuringWork() {
	p := x.startWork()
	x.freeze()
	switch {
	case x.kind == leadSample:
		p.send("fail").expect("the work failed").expectExit(1)
	case x.reportsRelease:
		p.send("return").expect("no active node").expectExit(1)
	case x.kind == trySample:
		p.send("return").expect("^done").expectExit(0)
	default:
		p.send("return").expectExit(0)
	}
}

func (x trial) failingWork() {
	x.startWork().send("fail").expect("the work failed").expectExit(1)
	x.checkHeld(x.kind == jobSample)
}

func (x trial) lostLock() {
	p := x.startWork()
	x.start("holdfast force-release " + x.kind + " --reason test --yes").expectExit(0)
	if x.kind != leadSample {
		p.send("return").expect("lost").expectExit(1)
		return
	}
	harness.Poll(x.t, "a second term", func() bool {
		if !x.handlesSIGTERM { // its work has no context, and sees the loss only between steps
			p.send("return")
		}
		terms := map[string]bool{}
		for line := range strings.Lines(p.Log.Text()) {
			if token, ok := strings.CutPrefix(line, "working "); ok {
				terms[strings.TrimSpace(token)] = true
			}
		}
		return len(terms) == 2
	})
}

func (x trial) sigterm() {
	p := x.startWork()
	p.Signal(syscall.SIGTERM)
	p.Wait()
	x.checkHeld(!x.handlesSIGTERM || x.kind == jobSample)
}
