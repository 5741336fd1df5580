package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// Each iteration of these benchmarks is a round without the load and a round with it, so that other
// work on the machine affects both alike. They report the medians of the rounds.
const roundLength = 2 * time.Second

// BenchmarkStalledWatchers shows how much 200 watchers that subscribe to every event and never read
// slow down other clients.
func BenchmarkStalledWatchers(b *testing.B) {
	d := startDaemon(b)
	var alone, watched rounds
	for b.Loop() {
		alone.measure(d, time.Millisecond)
		disconnect := d.connectStalledWatchers(200)
		d.timeLockPairs(2*roundLength, time.Millisecond) // fill the watchers' buffers
		watched.measure(d, time.Millisecond)
		disconnect()
	}
	alone.report(b, "alone")
	watched.report(b, "watched")
}

// BenchmarkLocksWhileTheDashboardIsOpen shows how much a page that lists many keys slows down clients.
func BenchmarkLocksWhileTheDashboardIsOpen(b *testing.B) {
	for _, pause := range []time.Duration{time.Millisecond, 0} {
		b.Run(fmt.Sprint("pause=", pause), func(b *testing.B) {
			d := startDaemon(b)
			populateLocks(b, d.nativeAddr, *dashboardKeys, *dashboardKeys/10)
			var alone, open rounds
			for b.Loop() {
				alone.measure(d, pause)
				stop := d.refreshLockList()
				open.measure(d, pause)
				stop()
			}
			alone.report(b, "alone")
			open.report(b, "open")
		})
	}
}

// rounds holds, for each round, the latency of an acquire with its release, and the server's CPU time
// for one.
type rounds struct{ p50, p99, cpu []time.Duration }

func (r *rounds) measure(d *daemon, pause time.Duration) {
	before := d.cpuTime()
	took := d.timeLockPairs(roundLength, pause)
	r.cpu = append(r.cpu, (d.cpuTime()-before)/time.Duration(len(took)))
	slices.Sort(took)
	r.p50, r.p99 = append(r.p50, took[len(took)/2]), append(r.p99, took[len(took)*99/100])
}

func (r *rounds) report(b *testing.B, load string) {
	b.ReportMetric(0, "ns/op") // an iteration has a fixed length
	for name, all := range map[string][]time.Duration{"p50": r.p50, "p99": r.p99, "cpu": r.cpu} {
		slices.Sort(all)
		b.ReportMetric(float64(all[len(all)/2].Microseconds()), name+"-µs-"+load)
	}
}

// timeLockPairs acquires and releases locks on four connections, pausing after each pair, and
// returns the duration of every pair.
func (d *daemon) timeLockPairs(length, pause time.Duration) (all []time.Duration) {
	const conns = 4
	var mu sync.Mutex
	var group sync.WaitGroup
	for i := range conns {
		c, key := harness.Dial(d.t, d.nativeAddr, ""), fmt.Sprint("pair/", i)
		group.Go(func() {
			defer c.Net.Close()
			var took []time.Duration
			for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(pause) {
				began := time.Now()
				if r := c.RoundTrip(harness.Release(key, c.MustAcquire(key, time.Minute))); r.Status != wire.StatusReleased {
					d.t.Errorf("a release got the response %c %s", r.Status, r.Message)
				}
				took = append(took, time.Since(began))
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, took...)
		})
	}
	if group.Wait(); d.t.Failed() {
		d.t.FailNow()
	}
	return all
}

// refreshLockList loads the lock list once a second until stop, as an open dashboard page does.
func (d *daemon) refreshLockList() (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var loader sync.WaitGroup
	loader.Go(func() {
		for ctx.Err() == nil {
			loadPage(d.t, d, "/ui/locks?sort=held_for&q=*7*")
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	})
	return func() {
		cancel()
		loader.Wait()
	}
}

// connectStalledWatchers opens n WebSocket connections that watch all keys and never read.
func (d *daemon) connectStalledWatchers(n int) (disconnect func()) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	narrow := func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		if err == nil {
			err = nc.(*net.TCPConn).SetReadBuffer(4 << 10) // a default buffer takes many seconds to fill
		}
		return nc, err
	}
	var all []*websocket.Conn
	for range n {
		ws, _, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(d.baseURL, "http")+"/v1/ws", &websocket.DialOptions{
			Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: narrow}},
		})
		if err != nil {
			d.t.Fatal(err)
		}
		if err := ws.Write(ctx, websocket.MessageText, []byte(`{"op":"watch","prefix":""}`)); err != nil {
			d.t.Fatal(err)
		}
		all = append(all, ws)
	}
	return func() {
		for _, ws := range all {
			ws.CloseNow()
		}
	}
}

// cpuTime returns the CPU time that the server has used, with a resolution of 10 ms.
func (d *daemon) cpuTime() time.Duration {
	d.t.Helper()
	harness.NeedLinux(d.t, "/proc")
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", d.Cmd.Process.Pid))
	if err != nil {
		d.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), ") ")
	fields := strings.Fields(rest)
	var user, system int
	fmt.Sscan(fields[11], &user)
	fmt.Sscan(fields[12], &system)
	return time.Duration(user+system) * 10 * time.Millisecond
}
