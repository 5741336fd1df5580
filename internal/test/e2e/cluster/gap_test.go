//go:build linux

package cluster

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

// gapMeter measures the longest time without a grant. Its workers acquire one key continuously
// through the Go client with default settings, which discovers the active node by itself.
type gapMeter struct {
	t       *testing.T
	workers sync.WaitGroup

	mu            sync.Mutex    // guards the fields below
	grantsByRank  [8]int        // by rank of the granting node, since the last reset
	lastGrantAt   time.Time     // when the latest grant arrived
	lastRunningAt time.Time     // when this process was last seen running
	stalledFor    time.Duration // how long this process has stalled since the latest grant
	longestGap    time.Duration // since the last reset, excluding stalls of this process
	changed       chan struct{} // closed and replaced at each grant
}

const (
	gapClients          = 2 // independent Go clients
	workersPerGapClient = 2 // goroutines per client, so that the key always has a waiter
)

func startGapMeter(t *testing.T, s *testCluster) *gapMeter {
	t.Helper()
	a := &gapMeter{t: t, changed: make(chan struct{})}
	ctx, stop := context.WithCancel(context.Background())
	a.workers.Go(func() { a.detectStalls(ctx) })
	for range gapClients {
		c, err := client.New(s.nativeAddrs(), client.WithDialer(s.dial))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		for range workersPerGapClient {
			a.workers.Go(func() { a.acquireLoop(ctx, c) })
		}
	}
	t.Cleanup(func() {
		stop()
		a.workers.Wait()
	})
	return a
}

func (m *gapMeter) acquireLoop(ctx context.Context, c *client.Client) {
	for {
		l, err := c.Acquire(ctx, "job")
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			m.t.Error(err)
			return
		}
		m.recordGrant(l.Token())
		_ = l.Release(ctx) // may fail if a crash lost the grant
	}
}

// stallThreshold is the length above which a pause of the test process is subtracted from a gap. On
// a busy machine the process may not run for half a second while the nodes could have served.
// Shorter pauses are not subtracted, or gaps under load would be understated.
const stallThreshold = 50 * time.Millisecond

func (m *gapMeter) detectStalls(ctx context.Context) {
	tick := time.NewTicker(stallThreshold / 10)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			m.mu.Lock()
			m.noteRunningLocked(time.Now())
			m.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

func (m *gapMeter) noteRunningLocked(now time.Time) {
	if pause := now.Sub(m.lastRunningAt); pause > stallThreshold {
		m.stalledFor += pause
	}
	m.lastRunningAt = now
}

func (m *gapMeter) recordGrant(token uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.noteRunningLocked(now)
	m.longestGap = max(m.longestGap, now.Sub(m.lastGrantAt)-m.stalledFor)
	m.lastGrantAt, m.stalledFor = now, 0
	m.grantsByRank[rankOf(token)]++
	close(m.changed)
	m.changed = make(chan struct{})
}

// reset clears the longest gap and the grant counts.
func (m *gapMeter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longestGap, m.grantsByRank = 0, [8]int{}
}

// steadyGrantCount is the number of grants that shows that a node is serving steadily.
const steadyGrantCount = 500

// gapUntilServedBy waits until the node of the given rank has made steadyGrantCount grants, and
// returns the longest gap.
func (m *gapMeter) gapUntilServedBy(rank int) time.Duration {
	m.t.Helper()
	deadline := time.NewTimer(harness.Timeout)
	defer deadline.Stop()
	for {
		m.mu.Lock()
		grants, gap, changed := m.grantsByRank[rank], m.longestGap, m.changed
		m.mu.Unlock()
		if grants >= steadyGrantCount {
			return gap
		}
		select {
		case <-changed:
		case <-deadline.C:
			m.t.Fatalf("n%d granted the key %d times within %v, want %d", rank+1, grants, harness.Timeout, steadyGrantCount)
		}
	}
}

// gapUntilNextGrant waits for the next grant from any node, and returns the longest gap.
func (m *gapMeter) gapUntilNextGrant() time.Duration {
	m.t.Helper()
	m.mu.Lock()
	changed := m.changed
	m.mu.Unlock()
	select {
	case <-changed:
	case <-time.After(2 * harness.Timeout):
		m.t.Fatalf("no node granted the key within %v", 2*harness.Timeout)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.longestGap
}

// gapLimits limits the median and the worst gap in service; 0 means no limit.
type gapLimits struct{ median, worst time.Duration }

// withSlack returns a limit on time, multiplied without -strict to allow for a machine that stalls.
func withSlack(limit time.Duration) time.Duration {
	if *strictTiming {
		return limit
	}
	return 5 * limit
}

// check logs the gaps and asserts the limits.
func (b gapLimits) check(t *testing.T, gaps []time.Duration) {
	t.Helper()
	slices.Sort(gaps)
	median, worst := gaps[len(gaps)/2], gaps[len(gaps)-1]
	t.Logf("%d rounds: median %v, worst %v", len(gaps), median.Round(time.Millisecond/10), worst.Round(time.Millisecond/10))
	if b.median > 0 {
		harness.AtMost(t, "the median gap in service", median, withSlack(b.median))
	}
	if b.worst > 0 {
		harness.AtMost(t, "the longest gap in service", worst, withSlack(b.worst))
	}
}

// gapRounds returns how often to measure a gap. Beside other tests no limit is asserted, and one
// round shows that service resumes.
func gapRounds() int {
	if !harness.Alone() {
		return 1
	}
	return *measureRounds
}

// measure measures and checks the gap while the active role moves from rank from to rank to. Each
// round uses a new cluster, because the failback delay grows with each failback. setup returns the
// cluster and a function that triggers the change.
func (b gapLimits) measure(t *testing.T, from, to int, setup func(t *testing.T) (*testCluster, func())) {
	t.Helper()
	harness.Slow(t) // skipped rounds would leave no gap to check
	var gaps []time.Duration
	for i := range gapRounds() {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			s, trigger := setup(t)
			a := startGapMeter(t, s)
			a.gapUntilServedBy(from)
			a.reset()
			trigger()
			gaps = append(gaps, a.gapUntilServedBy(to))
		})
	}
	if !t.Failed() {
		b.check(t, gaps)
	}
}

func TestGapAfterAKill(t *testing.T) {
	t.Parallel()
	gapLimits{median: 100 * time.Millisecond}.measure(t, 0, 1, func(t *testing.T) (*testCluster, func()) {
		s := startCluster(t, 3, fastFailback)
		return s, s.nodes[0].kill
	})
}

func TestGapAfterAPause(t *testing.T) {
	t.Parallel()
	gapLimits{worst: 1500 * time.Millisecond}.measure(t, 0, 1, func(t *testing.T) (*testCluster, func()) {
		s := startCluster(t, 3, harness.DefaultFailureTimeout, fastFailback)
		return s, s.nodes[0].pause
	})
}

// The active node is cut off from its peers and clients, as if its cable were pulled.
func TestGapAfterACut(t *testing.T) {
	t.Parallel()
	gapLimits{worst: 1500 * time.Millisecond}.measure(t, 0, 1, func(t *testing.T) (*testCluster, func()) {
		w := newNetnsCluster(t, 3, fastFailback)
		w.start()
		return w.testCluster, func() { w.unplug(0) }
	})
}

func TestGapAfterAStop(t *testing.T) {
	t.Parallel()
	gapLimits{20 * time.Millisecond, 100 * time.Millisecond}.measure(t, 0, 1, func(t *testing.T) (*testCluster, func()) {
		s := startCluster(t, 3, fastFailback)
		return s, func() { s.nodes[0].stop() }
	})
}

func TestGapOfAFailback(t *testing.T) {
	t.Parallel()
	gapLimits{20 * time.Millisecond, 100 * time.Millisecond}.measure(t, 1, 0, func(t *testing.T) (*testCluster, func()) {
		s := startCluster(t, 3, fastFailback)
		s.nodes[0].stop()
		s.awaitStable(s.nodes[1])
		return s, s.nodes[0].start
	})
}
