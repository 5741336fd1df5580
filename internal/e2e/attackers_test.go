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

	"holdfast/wire"
)

var attackerIs = flag.String("attacker", "", "which of the attacks this process is: set by TestAttacks")

// attacks are ways to keep a server from serving others, by what one client can do. Each returns once it is under way,
// goes on until ctx ends, and then says what it did. mb is how much memory it may cost the server.
var attacks = []struct {
	name  string
	mb    int
	begin func(ctx context.Context, a *attacker)
}{
	{"slow headers", 100, slowHeaders},
	{"silent connections", 100, silent},
	{"unique keys", 150, uniqueKeys},
	{"never reading", 50, neverReading},
	{"never pausing", 50, neverPausing},
	{"never pausing, HTTP", 50, neverPausingHTTP},
}

// attacker is what attacks have in common.
type attacker struct {
	t       *testing.T
	d       *daemon
	running sync.WaitGroup
	did     atomic.Int64  // what the attack is measured in
	cut     atomic.Int64  // connections that the server ended
	wasCut  chan struct{} // closed when it has ended the first that came again
}

// TestAttacker is the attacker's side of TestAttacks, which runs it in a process of its own: no test by itself.
func TestAttacker(t *testing.T) {
	if *attackerIs == "" {
		return
	}
	a := &attacker{t: t, wasCut: make(chan struct{}), d: &daemon{t: t, native: os.Getenv("HOLDFAST_ADDRS"), url: os.Getenv("HOLDFAST_HTTP_ADDRS")}}
	ctx, stop := context.WithCancel(t.Context())
	for _, attack := range attacks {
		if attack.name == *attackerIs {
			attack.begin(ctx, a)
		}
	}
	fmt.Println("begun")
	io.Copy(io.Discard, os.Stdin)
	if *attackerIs == "never reading" {
		select {
		case <-a.wasCut:
		case <-time.After(patience): // TestAttacks sees that
		}
	}
	stop()
	a.running.Wait()
	fmt.Printf("did %d, cut %d\n", a.did.Load(), a.cut.Load())
}

const manyConnections = 2000

// crowd makes many connections, half of them to each port, and lets drip do something with each of them every second.
func (a *attacker) crowd(ctx context.Context, drip func(i int, c net.Conn) error) {
	var all []net.Conn
	for i := range manyConnections {
		addr := a.d.native
		if i%2 == 1 {
			addr = strings.TrimPrefix(a.d.url, "http://")
		}
		c, err := net.DialTimeout("tcp", addr, patience)
		if err != nil {
			a.t.Fatalf("connection %d: %v", i, err)
		}
		all = append(all, c)
	}
	a.did.Store(manyConnections)
	began := make(chan struct{})
	a.running.Go(func() {
		beat := time.NewTicker(time.Second)
		defer beat.Stop()
		for first := true; ; first = false {
			for i, c := range all {
				if drip(i, c) != nil && c.Close() == nil {
					a.cut.Add(1)
				}
			}
			if first {
				close(began)
			}
			select {
			case <-beat.C:
				continue
			case <-ctx.Done():
			}
			for _, c := range all {
				c.Close()
			}
			if *attackTime >= 15*time.Second && a.cut.Load() < manyConnections {
				a.t.Errorf("only %d of %d connections were ended by a time-out", a.cut.Load(), manyConnections)
			}
			return
		}
	})
	<-began
}

// slowHeaders sends requests a byte at a time: a header over HTTP, a hello over the native protocol.
func slowHeaders(ctx context.Context, a *attacker) {
	hello := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(strings.Repeat("o", 200))})
	header := []byte("GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Slow: " + strings.Repeat("o", 200))
	sent := make([]int, manyConnections)
	a.crowd(ctx, func(i int, c net.Conn) error {
		text := [][]byte{hello, header}[i%2]
		_, err := c.Write(text[sent[i] : sent[i]+1])
		sent[i]++
		return err
	})
}

// silent makes connections and says nothing, as clients do that are gone.
func silent(ctx context.Context, a *attacker) {
	one := make([]byte, 1)
	a.crowd(ctx, func(_ int, c net.Conn) error {
		c.SetReadDeadline(time.Now().Add(time.Microsecond))
		if _, err := c.Read(one); err == io.EOF {
			return err
		}
		return nil
	})
}

// uniqueKeys takes 100,000 locks a second, no two of the same key, and leaves them to their lease.
func uniqueKeys(ctx context.Context, a *attacker) {
	c := dial(a.t, a.d.native)
	a.running.Go(func() { io.Copy(io.Discard, c.conn) })
	a.running.Go(func() {
		defer c.conn.Close()
		beat := time.NewTicker(10 * time.Millisecond)
		defer beat.Stop()
		began := time.Now()
		var frames []byte
		for ctx.Err() == nil {
			frames = frames[:0]
			due := int64(time.Since(began) / (10 * time.Microsecond))
			for a.did.Load() < due {
				r := acquire(fmt.Sprintf("tenant-7/user-%d", a.did.Add(1)), time.Second, 0)
				r.ID = uint32(a.did.Load())
				frames = wire.AppendRequest(frames, &r)
			}
			if _, err := c.conn.Write(frames); err != nil {
				a.t.Errorf("after %d keys: %v", a.did.Load(), err)
				return
			}
			<-beat.C
		}
	})
}

// neverReading sends as much as the server takes, over TCP and as a WebSocket, and reads no answer. Once it is cut it comes
// again.
func neverReading(ctx context.Context, a *attacker) {
	pings := thousandPings()
	a.again(ctx, func(ctx context.Context) error {
		nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", a.d.native)
		if err != nil {
			return err
		}
		defer nc.Close()
		defer context.AfterFunc(ctx, func() { nc.Close() })()
		_, err = nc.Write(wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version}))
		for err == nil {
			a.did.Add(1000)
			_, err = nc.Write(pings)
		}
		return nil
	})
	a.again(ctx, func(ctx context.Context) error {
		ws, _, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(a.d.url, "http")+"/v1/ws", &websocket.DialOptions{
			Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		})
		if err != nil {
			return err
		}
		defer ws.CloseNow()
		for err == nil {
			a.did.Add(1)
			err = ws.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":1}`))
		}
		return nil
	})
}

func thousandPings() (frames []byte) {
	for range 1000 {
		frames = wire.AppendRequest(frames, &wire.Request{Op: wire.OpPing, ID: 1})
	}
	return frames
}

// neverPausing sends as much as the server takes on more connections than there are processors, and reads the answers, though
// not always fast enough: each has its next requests there before the last are answered.
func neverPausing(ctx context.Context, a *attacker) {
	a.pipeline(ctx, a.d.native, wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version}), thousandPings())
}

// neverPausingHTTP does the same over HTTP.
func neverPausingHTTP(ctx context.Context, a *attacker) {
	get := []byte("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
	a.pipeline(ctx, strings.TrimPrefix(a.d.url, "http://"), nil, bytes.Repeat(get, 1000))
}

// pipeline sends on four connections what comes first, and then a thousand requests again and again.
func (a *attacker) pipeline(ctx context.Context, addr string, first, thousand []byte) {
	for range 4 {
		a.again(ctx, func(ctx context.Context) error {
			nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			if err != nil {
				return err
			}
			defer context.AfterFunc(ctx, func() { nc.Close() })()
			var reader sync.WaitGroup
			defer reader.Wait()
			defer nc.Close()
			reader.Go(func() { io.Copy(io.Discard, nc) })
			_, err = nc.Write(first)
			for err == nil {
				a.did.Add(1000)
				_, err = nc.Write(thousand)
			}
			return nil
		})
	}
}

// again lets one connection after the other attack until it is cut.
func (a *attacker) again(ctx context.Context, one func(ctx context.Context) error) {
	a.running.Go(func() {
		for ctx.Err() == nil {
			if err := one(ctx); err != nil && ctx.Err() == nil {
				a.t.Errorf("the attacker can't come again: %v", err)
				return
			}
			if ctx.Err() == nil && a.cut.Add(1) == 1 {
				close(a.wasCut)
			}
		}
	})
}
