package ws

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/node/feed"
	"holdfast/internal/web/webtest"
)

// dialBuffered connects through a path that holds many writes in each direction, as socket buffers
// and proxies do.
func (s *testServer) dialBuffered(t *testing.T) (*websocket.Conn, net.Conn) {
	var pumps sync.WaitGroup
	t.Cleanup(pumps.Wait)
	pump := func(to, from net.Conn) {
		queue := make(chan []byte, 10_000)
		pumps.Go(func() {
			defer close(queue)
			b := make([]byte, 4096)
			for n, err := from.Read(b); err == nil; n, err = from.Read(b) {
				queue <- bytes.Clone(b[:n])
			}
		})
		pumps.Go(func() {
			defer to.Close()
			for b := range queue {
				to.Write(b)
			}
		})
	}
	return webtest.DialSocket(t, func() (net.Conn, error) {
		clientEnd, near := net.Pipe()
		far, err := s.dialPipe()
		pump(far, near)
		pump(near, far)
		return clientEnd, err
	}, nil)
}

// expectSlowRead reads count messages that contain text, with a pause before each, and then checks
// that the connection is still served.
func expectSlowRead(t *testing.T, ws *websocket.Conn, text string, count int, pause time.Duration) {
	t.Helper()
	for i := range count {
		time.Sleep(pause)
		if _, err := webtest.ReadUntil(ws, text); err != nil {
			t.Fatalf("after %d messages: %v", i, err)
		}
	}
	webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
	if _, err := webtest.ReadUntil(ws, "granted"); err != nil {
		t.Fatal(err)
	}
}

// A client stays connected although its pongs are minutes late.
func TestKeepaliveToleratesLatePongs(t *testing.T) {
	for name, c := range map[string]struct {
		cfg       Config
		readPause time.Duration
		oneWrite  bool
	}{
		"pongs behind delayed requests": {cfg: Config{MessageRate: 1}},
		"pings behind unread responses": {readPause: 500 * time.Millisecond},
		"pings skipped during a burst":  {readPause: 500 * time.Millisecond, oneWrite: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newTestServer(t, c.cfg)
				ws, nc := p.dialBuffered(t)
				defer ws.CloseNow()
				const count = 700
				frame := encodeFrames(`{"op":"ping","id":1}`)
				if c.oneWrite {
					nc.Write(bytes.Repeat(frame, count))
				} else {
					for range count {
						nc.Write(frame)
					}
				}
				expectSlowRead(t, ws, "pong", count, c.readPause)
				time.Sleep(4 * heartbeatInterval) // it has caught up, so it gets no extra time
				if n := len(p.openSockets()); n != 0 {
					t.Errorf("%d silent sockets are open", n)
				}
			})
		})
	}
}

// A client stays connected while one write to it blocks for longer than the library allows for a
// ping or a pong.
func TestKeepaliveToleratesBlockedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"watch","types":["operator"]}`)
		synctest.Wait()
		const count = 50
		for range count {
			p.node.Note(feed.Notice{Type: feed.Operator, Text: strings.Repeat("x", 1000)})
		}
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			ws.Ping(ctx) // times out, because the client does not read yet
			cancel()
		}
		expectSlowRead(t, ws, "operator", count, time.Second)
	})
}

// No ping reaches a client whose writes are blocked by the rate limit: its library would fail on
// the pong.
func TestNoPingWhileRequestsPileUp(t *testing.T) {
	withSocket(t, Config{MessageRate: 10}, func(t *testing.T, _ *testServer, ws *websocket.Conn, nc net.Conn) {
		const count = 700
		go nc.Write(encodeAcquires(2 * count))
		for i := range count {
			if _, err := webtest.ReadUntil(ws, "granted"); err != nil {
				t.Fatalf("after %d responses: %v", i, err)
			}
		}
	})
}

// Writes that succeed are no sign of life: buffers accept them for a client that is gone.
func TestSilentWatcherIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		ws, _ := p.dialBuffered(t)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"watch","types":["stats"]}`)
		time.Sleep(3*heartbeatInterval + time.Second)
		if n := len(p.openSockets()); n != 0 {
			t.Errorf("%d sockets are open", n)
		}
	})
}

// Skipped pings give no extra time to the holder of a bound lock, because others wait for its end.
func TestSilentBoundHolderIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		ws, nc := p.dialBuffered(t)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","id":1,"key":"k","bound":true,"lease":3600}`)
		nc.Write(bytes.Repeat(encodeFrames(`{"op":"ping","id":2}`), 2000))
		time.Sleep(3*heartbeatInterval + time.Second)
		if n := len(p.openSockets()); n != 0 {
			t.Errorf("%d sockets are open", n)
		}
	})
}

func TestClientPingIsAnsweredAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		ctx, begin := ws.CloseRead(t.Context()), time.Now()
		for range maxBufferedPongBytes {
			if err := ws.Ping(ctx); err != nil || time.Since(begin) != 0 {
				t.Fatalf("%v after %v", err, time.Since(begin))
			}
		}
	})
}
