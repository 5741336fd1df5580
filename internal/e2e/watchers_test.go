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

	"github.com/coder/websocket"
)

// Two hundred who watch every grant and release and read nothing cost those who take locks next to nothing. Rounds with and
// without them take turns, and medians count; -strict measures for long enough to judge.
func TestStalledWatchers(t *testing.T) {
	d := start(t)
	rounds, length := 1, 100*time.Millisecond
	if *strict {
		rounds, length = 5, 2*time.Second
	}
	var alone, watched periods
	var costAlone, costWatched []time.Duration // of the server's processors, for an acquire and its release
	measure := func(p *periods, cost *[]time.Duration) {
		before := d.processorTime()
		took := pairs(t, d, length, time.Millisecond)
		*cost = append(*cost, (d.processorTime()-before)/time.Duration(len(took)))
		p.add(took)
	}
	for range rounds {
		measure(&alone, &costAlone)
		leave := d.stalledWatchers(200)
		pairs(t, d, 2*length, time.Millisecond) // until nobody's buffers take more
		measure(&watched, &costWatched)
		leave()
	}
	before, during := median(alone.p99), median(watched.p99)
	t.Logf("an acquire and its release: p50 %v alone, %v with 200 stalled watchers; p99 %v and %v; the server's processor time %v and %v",
		median(alone.p50), median(watched.p50), before, during, median(costAlone), median(costWatched))
}

// stalledWatchers connects who watches everything and never reads.
func (d *daemon) stalledWatchers(n int) (leave func()) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	narrow := func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		if err == nil {
			err = nc.(*net.TCPConn).SetReadBuffer(4 << 10) // else it takes many seconds to fill
		}
		return nc, err
	}
	var all []*websocket.Conn
	for range n {
		ws, _, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(d.url, "http")+"/v1/ws", &websocket.DialOptions{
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

// processorTime is what the server has used, in hundredths of a second.
func (d *daemon) processorTime() time.Duration {
	d.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", d.cmd.Process.Pid))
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
