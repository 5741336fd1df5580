package belief

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

var (
	histories = flag.Int("histories", 200, "number of histories")
	firstSeed = flag.Uint64("from", 1, "seed of the first history")
	keepGoing = flag.Bool("keep-going", false, "go on after a history that fails")
	trace     = flag.Bool("trace", false, "print what happened in a history that fails")
)

// A history has faults until calmAt. From strictAt on, the cluster and the clients have
// recovered, and whatever is abandoned must be cleaned up at once.
const (
	ms, sec = time.Millisecond, time.Second

	calmAt   = 30 * sec
	strictAt = calmAt + 6*sec
	endAt    = calmAt + longestLease + 5*sec

	maxNodes, clients = 3, 5
	longestLease      = 12 * sec
)

func TestBeliefs(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	holds := 0
	for i := range uint64(*histories) {
		var w *world
		spin := time.AfterFunc(2*time.Minute, func() { panic(fmt.Sprintf("seed %d (a busy loop keeps virtual time from passing)", *firstSeed+i)) })
		synctest.Test(t, func(*testing.T) { w = play(*firstSeed + i) })
		spin.Stop()
		if err := Overlap(w.holds); err != nil {
			w.failure = "two holders: " + err.Error()
		}
		if w.failure != "" {
			t.Errorf("%sseed %d (%s): %s", strings.Join(w.lines, ""), *firstSeed+i, w.setup, w.failure)
		}
		if holds += len(w.holds); t.Failed() && !*keepGoing {
			return
		}
	}
	if holds < 10**histories {
		t.Errorf("only %d holds: the clients hardly got to work", holds)
	}
	t.Logf("%d histories, %d holds", *histories, holds)
}

// setup is what stays the same throughout a history.
type setup struct {
	nodes  int           // 3 in Raft mode, or a single node that syncs its journal
	grace  time.Duration // the reattach grace
	old    bool          // the nodes have no features
	bound  int           // percentage of locks that are bound
	ticket int           // percentage of acquires with a caller's ticket
	mixed  int           // percentage of locks that are extended by different lengths
	web    bool          // some clients use HTTP and WebSocket
	loss   int           // one write in so many is delayed by seconds; 0 = a quiet network, without taps
}

func (s setup) String() string {
	return fmt.Sprintf("%d nodes, grace %v, old %v, web %v, bound %d%%, tickets %d%%, mixed leases %d%%, loss 1/%d",
		s.nodes, s.grace, s.old, s.web, s.bound, s.ticket, s.mixed, s.loss)
}

func drawSetup(d *dice) setup {
	s := setup{
		nodes: pick(d, 1, 3, 3), grace: pick(d, sec, 2*sec, 5*sec), old: d.chance(10), web: d.chance(15),
		bound: pick(d, 0, 30, 100), ticket: pick(d, 0, 0, 30, 100), mixed: pick(d, 0, 50, 100), loss: pick(d, 8, 25, 100),
	}
	if s.old { // bound locks need upgraded nodes
		s.bound, s.grace = 0, 5*sec
	}
	return s
}

// world is one history.
type world struct {
	// Static.
	setup
	ctx   context.Context
	began time.Time
	wg    sync.WaitGroup
	net   *dice // for delays

	mu      sync.Mutex // guards what follows; taken after a node's mutex
	procs   [maxNodes]*process
	disks   [maxNodes]disk
	cut     [maxNodes + clients][maxNodes + clients]time.Time // until when nothing gets through
	links   map[replica.LinkID]*link
	lastID  replica.LinkID
	conns   []*conn  // the clients' ends
	sent    [][]byte // requests that a proxy might send again
	lines   []string
	failure string
	ledger
}

// newWorld starts the nodes. stop ends them and waits for everything that has been started.
func newWorld(s setup, net *dice) (w *world, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	w = &world{setup: s, ctx: ctx, began: time.Now(), net: net, links: map[replica.LinkID]*link{}, ledger: newLedger()}
	for rank := range w.nodes {
		w.start(rank)
	}
	return w, func() {
		cancel()
		for rank := range w.nodes {
			w.crash(rank, 0)
		}
		w.wg.Wait()
		time.Sleep(time.Minute) // for the timers that are left
	}
}

func play(seed uint64) *world {
	d := newDice(seed)
	w, stop := newWorld(drawSetup(d), d.fork())
	defer stop()
	for id := maxNodes; id < maxNodes+clients; id++ {
		if own := d.fork(); w.web && id%2 == 0 {
			w.wg.Go(func() { w.runWebClient(id, own) })
		} else {
			w.wg.Go(func() { w.runClient(id, own) })
		}
	}
	for time.Sleep(2 * sec); w.now() < calmAt; time.Sleep(w.untilCalm(d.upTo(pick(d, sec, 8*sec)))) {
		w.injectFault(d)
	}
	for time.Sleep(strictAt - w.now()); w.now() < endAt; time.Sleep(500 * ms) {
		w.checkServer()
	}
	return w
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) now() time.Duration { return time.Since(w.began) }

// untilCalm shortens a fault of length d so that it ends by calmAt.
func (w *world) untilCalm(d time.Duration) time.Duration { return max(min(d, calmAt-w.now()), 0) }

func (w *world) log(format string, args ...any) {
	w.locked(func() { w.logLocked(format, args...) })
}

func (w *world) logLocked(format string, args ...any) {
	if *trace && w.ctx.Err() == nil {
		w.lines = append(w.lines, fmt.Sprintf("%7.3f %s\n", w.now().Seconds(), fmt.Sprintf(format, args...)))
	}
}

func (w *world) failLocked(format string, args ...any) {
	if w.failure == "" && w.ctx.Err() == nil {
		w.failure = fmt.Sprintf("at %v: %s", w.now(), fmt.Sprintf(format, args...))
	}
}

// sleep reports whether ctx is still alive after d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// dice is a seeded random source that goroutines can share.
type dice struct {
	mu   sync.Mutex
	rand *rand.Rand
}

func newDice(seed uint64) *dice { return &dice{rand: rand.New(rand.NewPCG(seed, 0))} }

func (d *dice) n(n int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.Int64N(n)
}

func (d *dice) fork() *dice                        { return newDice(uint64(d.n(1 << 62))) }
func (d *dice) chance(percent int) bool            { return d.n(100) < int64(percent) }
func (d *dice) upTo(t time.Duration) time.Duration { return time.Duration(d.n(int64(t) + 1)) }
func pick[T any](d *dice, from ...T) T             { return from[d.n(int64(len(from)))] }
