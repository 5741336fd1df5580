package httpapi

import (
	"bufio"
	"context"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
)

// acceptAfter accepts a WebSocket on nc after a delay, or responds at once: with 502 if that is 0, and
// with 429 if it is negative.
func acceptAfter(nc net.Conn, delay time.Duration) {
	defer nc.Close()
	r, err := http.ReadRequest(bufio.NewReader(nc))
	if err != nil {
		return
	}
	response := "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"
	if delay < 0 {
		response = strings.Replace(response, "502 Bad Gateway", "429 Too Many Requests", 1)
	} else if delay > 0 {
		sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
		response = fmt.Sprintf("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: %s\r\n\r\n", base64.StdEncoding.EncodeToString(sum[:]))
	}
	defer time.AfterFunc(delay, func() { io.WriteString(nc, response) }).Stop()
	io.Copy(io.Discard, nc)
}

// The bubble would report a spare connection that stays open.
func TestTunnelAttempts(t *testing.T) {
	const ms, frozen, dead, limited = time.Millisecond, time.Hour, 0, -1
	for name, c := range map[string]struct {
		delays  [maxProxyAttempts]time.Duration
		took    time.Duration
		failure string
	}{
		"a slow link":           {[...]time.Duration{4000 * ms, 4000 * ms, 4000 * ms}, 4000 * ms, ""},
		"a frozen node":         {[...]time.Duration{frozen, ms, ms}, 1001 * ms, ""},
		"two frozen nodes":      {[...]time.Duration{frozen, frozen, ms}, 3001 * ms, ""},
		"slow, then dead nodes": {[...]time.Duration{2000 * ms, dead, dead}, 2000 * ms, ""},
		"two at once":           {[...]time.Duration{2000 * ms, 1000 * ms, frozen}, 2000 * ms, ""},
		"slow, then limited":    {[...]time.Duration{2000 * ms, limited, limited}, 2000 * ms, ""},
		"frozen, then limited":  {[...]time.Duration{frozen, limited, ms}, 5000 * ms, "429"},
		"limited":               {[...]time.Duration{limited, ms, ms}, 0, "429"},
		"dead nodes":            {[...]time.Duration{dead, dead, dead}, 0, "502"},
		"frozen nodes":          {[...]time.Duration{frozen, frozen, frozen}, 5000 * ms, errNoAnswer.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dials atomic.Int32
				cfg := Config{Dial: func(context.Context, string, string) (net.Conn, error) {
					near, far := net.Pipe()
					go acceptAfter(far, c.delays[dials.Add(1)-1])
					return near, nil
				}}
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				began := time.Now()
				nc, err := cfg.DialTunnel(ctx, "http://locks.example")
				if err == nil {
					nc.Close()
				}
				if took := time.Since(began); took != c.took || (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
					t.Errorf("%v after %v", err, took)
				}
			})
		})
	}
}

// A name's addresses are tried without a probe, which would double the round trips.
func TestTunnelToANameWithSeveralAddresses(t *testing.T) {
	harness.NeedLinux(t, "a second loopback address")
	node := startFakeNode(t, "127.0.0.1", func(w http.ResponseWriter, r *http.Request) {
		if socket, err := websocket.Accept(w, r, nil); err == nil {
			socket.Read(context.Background())
			socket.CloseNow()
		}
	})
	_, port, _ := net.SplitHostPort(node.Listener.Addr().String())
	frozen, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	defer func(real func(context.Context, string) ([]string, error)) { lookupHost = real }(lookupHost)
	lookupHost = func(context.Context, string) ([]string, error) { return []string{"127.0.0.2", "127.0.0.1"}, nil }
	base := &url.URL{Scheme: "http", Host: "locks.invalid:" + port}
	nc, err := Config{Bases: []*url.URL{base}}.DialTunnel(t.Context(), base.String())
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
	if requests, _ := node.recorded(); !strings.HasPrefix(requests, "GET /v1/native") {
		t.Errorf("the node got %s", requests)
	}
}

// Closing the client cancels a slow lookup, and waits for it to return.
func TestTunnelLookupEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	hang, stopHanging := context.WithTimeout(t.Context(), 10*time.Second)
	defer stopHanging()
	defer func(real *net.Resolver) { resolver = real }(resolver)
	resolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		cancel()
		<-hang.Done()
		return nil, hang.Err()
	}}
	if _, err := lookupHost(ctx, "locks.invalid"); err == nil || hang.Err() != nil {
		t.Errorf("the lookup returned %v, and the name server %v", err, hang.Err())
	}
}
