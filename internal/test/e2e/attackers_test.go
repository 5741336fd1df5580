package e2e

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

var attackName = flag.String("attacker", "", "which of the attacks this process is: set by TestAttacks")

// attacks lists ways in which one client can overload a server. start returns once the attack is
// running, and the attack continues until ctx is cancelled. maxGrowthMB limits the growth of the
// server's memory.
var attacks = []struct {
	name        string
	maxGrowthMB int
	start       func(ctx context.Context, a *attacker)
}{
	{"slow headers", 100, sendSlowHeaders},
	{"silent connections", 100, holdSilentConns},
	{"unique keys", 150, acquireUniqueKeys},
	{"never reading", 50, floodWithoutReading},
	{"never pausing", 50, floodNative},
	{"never pausing, HTTP", 50, floodHTTP},
}

// attacker holds the target and the counters of a running attack.
type attacker struct {
	t               *testing.T
	target          *daemon
	workers         sync.WaitGroup
	operations      atomic.Int64  // connections, keys or requests, depending on the attack
	disconnects     atomic.Int64  // connections that the server closed
	firstDisconnect chan struct{} // closed at the first disconnect in reconnectLoop
}

// runAttacker is the child process of TestAttacks.
func runAttacker(t *testing.T) {
	a := &attacker{t: t, firstDisconnect: make(chan struct{}), target: &daemon{t: t, nativeAddr: os.Getenv("HOLDFAST_ADDRS"), baseURL: os.Getenv("HOLDFAST_HTTP_ADDRS")}}
	ctx, stop := context.WithCancel(t.Context())
	for _, attack := range attacks {
		if attack.name == *attackName {
			attack.start(ctx, a)
		}
	}
	fmt.Println("begun")
	io.Copy(io.Discard, os.Stdin)
	if *attackName == "never reading" {
		select {
		case <-a.firstDisconnect:
		case <-time.After(harness.Timeout): // TestAttacks reports the missing disconnect
		}
	}
	stop()
	a.workers.Wait()
	fmt.Printf("did %d, cut %d\n", a.operations.Load(), a.disconnects.Load())
}

const manyConnections = 2000

// openManyConns opens manyConnections connections, half to each port, and calls drip on each of
// them once a second.
func (a *attacker) openManyConns(ctx context.Context, drip func(i int, c net.Conn) error) {
	var all []net.Conn
	for i := range manyConnections {
		addr := a.target.nativeAddr
		if i%2 == 1 {
			addr = strings.TrimPrefix(a.target.baseURL, "http://")
		}
		c, err := net.DialTimeout("tcp", addr, harness.Timeout)
		if err != nil {
			a.t.Fatalf("connection %d: %v", i, err)
		}
		all = append(all, c)
	}
	a.operations.Store(manyConnections)
	began := make(chan struct{})
	a.workers.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for first := true; ; first = false {
			for i, c := range all {
				if drip(i, c) != nil && c.Close() == nil {
					a.disconnects.Add(1)
				}
			}
			if first {
				close(began)
			}
			select {
			case <-ticker.C:
				continue
			case <-ctx.Done():
			}
			for _, c := range all {
				c.Close()
			}
			if *attackDuration >= 15*time.Second && a.disconnects.Load() < manyConnections {
				a.t.Errorf("only %d of %d connections were ended by a time-out", a.disconnects.Load(), manyConnections)
			}
			return
		}
	})
	<-began
}

// sendSlowHeaders sends requests one byte at a time: a header over HTTP, a hello over the native
// protocol.
func sendSlowHeaders(ctx context.Context, a *attacker) {
	hello := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(strings.Repeat("o", 200))})
	header := []byte("GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Slow: " + strings.Repeat("o", 200))
	sent := make([]int, manyConnections)
	a.openManyConns(ctx, func(i int, c net.Conn) error {
		text := [][]byte{hello, header}[i%2]
		_, err := c.Write(text[sent[i] : sent[i]+1])
		sent[i]++
		return err
	})
}

// holdSilentConns opens connections and sends nothing, like clients that have vanished.
func holdSilentConns(ctx context.Context, a *attacker) {
	var watch [manyConnections]sync.Once
	var ended [manyConnections]atomic.Bool
	a.openManyConns(ctx, func(i int, c net.Conn) error {
		watch[i].Do(func() {
			a.workers.Go(func() {
				_, err := io.Copy(io.Discard, c)
				ended[i].Store(err == nil)
			})
		})
		if ended[i].Load() {
			return io.EOF
		}
		return nil
	})
}

// acquireUniqueKeys acquires 100,000 distinct keys per second and lets their leases expire.
func acquireUniqueKeys(ctx context.Context, a *attacker) {
	c := harness.Dial(a.t, a.target.nativeAddr, "")
	c.Net.SetDeadline(time.Now().Add(*attackDuration + harness.Timeout))
	a.workers.Go(func() { io.Copy(io.Discard, c.Net) })
	a.workers.Go(func() {
		defer c.Net.Close()
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		began := time.Now()
		var frames []byte
		for ctx.Err() == nil {
			frames = frames[:0]
			due := int64(time.Since(began) / (10 * time.Microsecond))
			for a.operations.Load() < due {
				r := harness.Acquire(fmt.Sprintf("tenant-7/user-%d", a.operations.Add(1)), time.Second)
				r.ID = uint32(a.operations.Load())
				frames = wire.AppendRequest(frames, &r)
			}
			if _, err := c.Net.Write(frames); err != nil {
				a.t.Errorf("after %d keys: %v", a.operations.Load(), err)
				return
			}
			<-ticker.C
		}
	})
}

// floodWithoutReading sends as fast as the server accepts, over TCP and WebSocket, and never reads
// a response. It reconnects when the server disconnects it.
func floodWithoutReading(ctx context.Context, a *attacker) {
	pings := encodeThousandPings()
	a.reconnectLoop(ctx, func(ctx context.Context) error {
		nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", a.target.nativeAddr)
		if err != nil {
			return err
		}
		defer nc.Close()
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		_, err = nc.Write(wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version}))
		for err == nil {
			a.operations.Add(1000)
			_, err = nc.Write(pings)
		}
		return nil
	})
	a.reconnectLoop(ctx, func(ctx context.Context) error {
		ws, _, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(a.target.baseURL, "http")+"/v1/ws", &websocket.DialOptions{
			Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		})
		if err != nil {
			return err
		}
		defer ws.CloseNow()
		for err == nil {
			a.operations.Add(1)
			err = ws.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":1}`))
		}
		return nil
	})
}

func encodeThousandPings() (frames []byte) {
	for range 1000 {
		frames = wire.AppendRequest(frames, &wire.Request{Op: wire.OpPing, ID: 1})
	}
	return frames
}

// floodNative pipelines requests without a pause, on more connections than there are CPUs. It reads
// the responses, though not always fast enough.
func floodNative(ctx context.Context, a *attacker) {
	a.floodPipelined(ctx, a.target.nativeAddr, wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version}), encodeThousandPings())
}

// floodHTTP is like floodNative, but uses the HTTP port.
func floodHTTP(ctx context.Context, a *attacker) {
	get := []byte("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
	a.floodPipelined(ctx, strings.TrimPrefix(a.target.baseURL, "http://"), nil, bytes.Repeat(get, 1000))
}

// floodPipelined opens four connections. Each sends preamble once and then repeats batch, which
// holds 1,000 requests.
func (a *attacker) floodPipelined(ctx context.Context, addr string, preamble, batch []byte) {
	for range 4 {
		a.reconnectLoop(ctx, func(ctx context.Context) error {
			nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			if err != nil {
				return err
			}
			defer context.AfterFunc(ctx, func() { nc.Close() })()
			var reader sync.WaitGroup
			defer reader.Wait()
			defer nc.Close()
			reader.Go(func() { io.Copy(io.Discard, nc) })
			_, err = nc.Write(preamble)
			for err == nil {
				a.operations.Add(1000)
				_, err = nc.Write(batch)
			}
			return nil
		})
	}
}

// reconnectLoop calls attackOnce in the background until ctx is cancelled. Each call attacks over
// one connection until the server closes it.
func (a *attacker) reconnectLoop(ctx context.Context, attackOnce func(ctx context.Context) error) {
	a.workers.Go(func() {
		for ctx.Err() == nil {
			if err := attackOnce(ctx); err != nil && ctx.Err() == nil {
				a.t.Errorf("the attacker can't come again: %v", err)
				return
			}
			if ctx.Err() == nil && a.disconnects.Add(1) == 1 {
				close(a.firstDisconnect)
			}
		}
	})
}
