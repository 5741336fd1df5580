package ws

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/web/webtest"
)

// encodeFrames encodes short client messages as WebSocket frames with a zero mask, for a single
// write.
func encodeFrames(messages ...string) (b []byte) {
	const textFrameFirstByte = 0x81
	for _, m := range messages {
		b = append(append(b, textFrameFirstByte, 0x80|byte(len(m)), 0, 0, 0, 0), m...)
	}
	return b
}

func encodeAcquires(n int) (b []byte) {
	for i := range n {
		b = append(b, encodeFrames(fmt.Sprintf(`{"op":"acquire","lease":30,"id":%d,"key":"k%d"}`, i+1, i))...)
	}
	return b
}

func withSocket(t *testing.T, cfg Config, test func(t *testing.T, p *testServer, ws *websocket.Conn, nc net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, cfg)
		ws, nc := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		synctest.Wait()
		test(t, p, ws, nc)
	})
}

// Messages that arrive together are answered in one write, even if a partial message follows them.
func TestOneWritePerBatch(t *testing.T) {
	withSocket(t, Config{}, func(t *testing.T, _ *testServer, _ *websocket.Conn, nc net.Conn) {
		requests := encodeAcquires(51)
		nc.Write(requests[:len(requests)-5])
		b := make([]byte, 1<<16)
		n, err := nc.Read(b) // one read of a pipe returns at most one write
		if got := bytes.Count(b[:n], []byte("granted")); got != 50 {
			t.Errorf("%d grants in the first write, %v", got, err)
		}
	})
}

// Wherever a batched write is cut short, exactly the grants that the client fully received stay
// held.
func TestPartialWrite(t *testing.T) {
	for size := range 200 {
		withSocket(t, Config{}, func(t *testing.T, p *testServer, _ *websocket.Conn, nc net.Conn) {
			nc.Write(encodeAcquires(3))
			received := make([]byte, size)
			io.ReadFull(nc, received)
			nc.Close()
			synctest.Wait()
			complete := bytes.Count(received, []byte("}"))
			for i := range 3 {
				if held := p.holderCount(fmt.Sprint("k", i)) == 1; held != (i < complete) {
					t.Errorf("after %q: k%d held: %v", received, i, held)
				}
			}
		})
	}
}

// Batching changes neither the order of responses nor when an id or a pending slot is free again.
func TestBatchKeepsOrder(t *testing.T) {
	withSocket(t, Config{MaxPending: 1}, func(t *testing.T, _ *testServer, ws *websocket.Conn, nc net.Conn) {
		nc.Write(encodeFrames(`{"op":"acquire","lease":30,"id":1,"key":"a"}`, `{"op":"acquire","lease":30,"id":1,"key":"b"}`, `{"op":"acquire","lease":30,"id":2,"key":"c"}`,
			`{"op":"ping","id":3}`, `{"op":"release","id":4,"key":"a","token":1}`, `{"op":"release","id":5}`,
			`{"op":"acquire","lease":30,"id":6,"key":"d"}`, `{"op":"dance"}`))
		got, _ := webtest.ReadUntil(ws, "")
		if !slices.EqualFunc(got, []string{"granted", "granted", "granted", "pong", "not-holder", "error", "granted"}, strings.Contains) {
			t.Errorf("got %q", got)
		}
	})
}

func TestReleaseWithTheCloseFrame(t *testing.T) {
	withSocket(t, Config{}, func(t *testing.T, p *testServer, ws *websocket.Conn, nc net.Conn) {
		nc.Write(encodeAcquires(1))
		got, _ := webtest.ReadUntil(ws, "granted")
		nc.Write(append(encodeFrames(`{"op":"release","id":2,"key":"k0",`+tokenPattern.FindString(got[0])+`}`), 0x88, 0x80, 0, 0, 0, 0))
		io.Copy(io.Discard, nc)
		if synctest.Wait(); p.holderCount("k0") != 0 {
			t.Error("the release was lost")
		}
	})
}

// A client that sends much faster than it reads is slowed down, not disconnected.
func TestBackpressure(t *testing.T) {
	withSocket(t, Config{OutputLimit: 64 << 10}, func(t *testing.T, _ *testServer, ws *websocket.Conn, nc net.Conn) {
		const many = 3000
		go nc.Write(encodeAcquires(many))
		for i := range many {
			time.Sleep(time.Millisecond)
			if _, _, err := ws.Read(t.Context()); err != nil {
				t.Fatalf("after %d responses: %v", i, err)
			}
		}
	})
}

// A client is still served while more sockets than CPUs send continuously.
func TestFloodStarvesNobody(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	p := newTestServer(t, Config{})
	var floods sync.WaitGroup
	defer floods.Wait()
	requests := bytes.Repeat(encodeFrames(`{"op":"release","id":1,"key":"k","token":1}`), 1000)
	for range 3 {
		_, nc := webtest.DialSocket(t, p.dialTCP, nil)
		defer nc.Close()
		floods.Go(func() { io.Copy(io.Discard, nc) })
		floods.Go(func() {
			for err := error(nil); err == nil; {
				_, err = nc.Write(requests)
			}
		})
	}
	ws, nc := webtest.DialSocket(t, p.dialTCP, nil)
	defer ws.CloseNow()
	nc.SetDeadline(time.Now().Add(time.Minute))
	for i := range 20 {
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k%d"}`, i)
		if _, err := webtest.ReadUntil(ws, "granted"); err != nil {
			t.Fatal(err)
		}
	}
	if open := len(p.openSockets()); open != 4 {
		t.Errorf("the flood ended early: %d sockets are open", open)
	}
}
