package node_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/history"
	"holdfast/internal/replica"
)

// fakeHost lets a test set a node's system clocks, and captures the node's log.
type fakeHost struct {
	initialSkew        time.Duration // error of the wall clock at startup
	stepped, suspended atomic.Int64

	mu  sync.Mutex
	log bytes.Buffer
}

func (h *fakeHost) configure(c *node.Config) {
	c.Clock.Zero = c.Clock.Zero.Add(h.initialSkew)
	c.Clock.Stepped = func() time.Duration { return time.Duration(h.stepped.Load()) }
	c.Clock.Suspended = func() time.Duration { return time.Duration(h.suspended.Load()) }
	c.Log = slog.New(slog.NewTextHandler(h, nil))
	c.HistoryBytes = history.MinBytes
}

func (h *fakeHost) Write(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log.Write(b)
}

func (h *fakeHost) wantLogged(t *testing.T, event string, times int) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := strings.Count(h.log.String(), "event="+event); got != times {
		t.Errorf("%s was logged %d times, want %d:\n%s", event, got, times, &h.log)
	}
}

func startPairOnHosts(t *testing.T, hosts *[2]fakeHost) (nodes [2]*node.Node, links [2]*fakeLink) {
	for i := range nodes {
		nodes[i], links[i] = startMember(t, replica.Rank(i), func(m *replica.Config) { m.FailbackDelay = 0 }, hosts[i].configure)
	}
	return nodes, links
}

// After a suspend that the monotonic clock missed, the active node checks with its peer before
// granting.
func TestSuspendedActiveGrantsNothing(t *testing.T) {
	for name, freeze := range map[string]func(*fakeHost){
		"wall clock": func(h *fakeHost) { h.stepped.Add(int64(time.Minute)) },
		"boot clock": func(h *fakeHost) {
			h.suspended.Add(int64(time.Minute))
			time.Sleep(50 * time.Millisecond) // one tick
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				var hosts [2]fakeHost
				nodes, links := startPairOnHosts(t, &hosts)
				connectPair(t, nodes, links)
				var x recordingSink
				s := nodes[0].Open(locks.Origin{}, &x)
				defer s.Close()
				links[1].setPaused(true)
				freeze(&hosts[0])
				s.Submit([]locks.Command{acquireCommand("k", 1, time.Hour)}, nil)
				synctest.Wait()
				wantReplies(t, &x)
				links[1].setPaused(false)
				synctest.Wait()
				wantReplies(t, &x, "1 granted k")
			})
		})
	}
}

func TestClockSkewIsReportedUntilCorrected(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		hosts := [2]fakeHost{1: {initialSkew: 50 * time.Minute}}
		nodes, links := startPairOnHosts(t, &hosts)
		connectPair(t, nodes, links)
		wantSkew := func(want time.Duration) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if a, b := nodes[0].Members()[1].Skew, nodes[1].Members()[0].Skew; a != want || b != -want {
				t.Errorf("the nodes report a skew of %v and %v, want ±%v", a, b, want)
			}
		}
		wantSkew(50 * time.Minute)
		hosts[1].stepped.Store(int64(24 * time.Hour)) // no peer confirms this
		wantSkew(50 * time.Minute)
		hosts[1].stepped.Store(int64(-50 * time.Minute))
		wantSkew(0)
		hosts[0].wantLogged(t, "clock-skew", 1)
		hosts[1].wantLogged(t, "clock-step", 2)
		hosts[1].wantLogged(t, "clock-adopted", 1)
	})
}

// A node that was refused for clock skew joins once its clock is corrected, and its tokens follow
// the correct time.
func TestCorrectedClockEndsRefusal(t *testing.T) {
	for _, wrongBy := range []time.Duration{90 * time.Minute, -90 * time.Minute} {
		inBubble(t, func(t *testing.T) {
			time.Sleep(2 * time.Hour)
			hosts := [2]fakeHost{{initialSkew: wrongBy}}
			nodes, links := startPairOnHosts(t, &hosts)
			hosts[0].stepped.Store(int64(-wrongBy))
			for i, n := range nodes {
				n.Step(replica.LinkUp{Link: 1, Dialled: i == 1})
			}
			time.Sleep(time.Millisecond)
			for range 2 {
				links[0].deliverTo(nodes[1])
				links[1].deliverTo(nodes[0])
			}
			hosts[1].wantLogged(t, "refused", 1)

			connectPair(t, nodes, links)
			const second = 16_000_000 // tokens per second
			if d := int64(nodes[0].Status().Epoch) - int64(time.Since(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds()*second); max(d, -d) > 2*second {
				t.Errorf("clock corrected by %v: tokens are off by %d s", -wrongBy, d/second)
			}
		})
	}
}
