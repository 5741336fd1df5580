package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"github.com/coder/websocket"
)

// This test logs how much 200 watchers that subscribe to every event and never read slow down other
// clients. Rounds with and without them alternate and their medians are compared; -strict runs long
// enough for meaningful numbers.
func TestStalledWatchers(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	rounds, length := 1, 100*time.Millisecond
	if *strictTiming {
		rounds, length = 5, 2*time.Second
	}
	var alone, watched latencyRounds
	var costAlone, costWatched []time.Duration // server CPU time per acquire-release pair
	measure := func(p *latencyRounds, cost *[]time.Duration) {
		before := d.cpuTime()
		took := timeLockPairs(t, d, length, time.Millisecond)
		*cost = append(*cost, (d.cpuTime()-before)/time.Duration(len(took)))
		p.add(took)
	}
	for range rounds {
		measure(&alone, &costAlone)
		disconnect := d.connectStalledWatchers(200)
		timeLockPairs(t, d, 2*length, time.Millisecond) // fill the watchers' buffers
		measure(&watched, &costWatched)
		disconnect()
	}
	before, during := median(alone.p99), median(watched.p99)
	t.Logf("an acquire and its release: p50 %v alone, %v with 200 stalled watchers; p99 %v and %v; the server's CPU time %v and %v",
		median(alone.p50), median(watched.p50), before, during, median(costAlone), median(costWatched))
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
