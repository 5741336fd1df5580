package ws

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/webtest"
)

func TestSocketsCountTowardsTheBufferLimit(t *testing.T) {
	lateResults := func(t *testing.T, _ *testServer, ws *websocket.Conn) {
		for i := range 30 {
			webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":%d,"key":"%01000d","wait":1}`, i+1, 0)
		}
	}
	for name, c := range map[string]struct {
		do      func(*testing.T, *testServer, *websocket.Conn)
		evicted bool
	}{
		"unread results": {lateResults, true},
		"results that were read": {func(t *testing.T, p *testServer, ws *websocket.Conn) {
			lateResults(t, p, ws)
			time.Sleep(time.Second)
			webtest.ReadUntil(ws, `"id":30,"status"`)
		}, false},
		"incomplete message": {func(t *testing.T, _ *testServer, ws *websocket.Conn) {
			w, _ := ws.Writer(t.Context(), websocket.MessageText)
			w.Write([]byte(strings.Repeat(" ", 40<<10)))
		}, true},
		"complete message": {func(t *testing.T, _ *testServer, ws *websocket.Conn) {
			webtest.Send(t, ws, `{"op":"ping",%s"id":1}`, strings.Repeat(" ", 40<<10))
		}, false},
		"unread events": {func(t *testing.T, p *testServer, ws *websocket.Conn) {
			webtest.Send(t, ws, `{"op":"watch","types":["timeout"]}`)
			synctest.Wait()
			p.node.Note(feed.Notice{Type: feed.Timeout})
			webtest.ReadUntil(ws, "timeout")
			for range 90 { // sent during the feed's pause, so that they form one batch
				p.node.Note(feed.Notice{Type: feed.Timeout})
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newTestServer(t, Config{})
				defer p.shutdown()
				ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
				defer ws.CloseNow()
				c.do(t, p, ws)
				time.Sleep(2 * time.Second)
				p.node.NewBuffer("", func() {}).Set(int(p.node.BufferBytes()))
				synctest.Wait()
				if evicted := len(p.openSockets()) == 0; evicted != c.evicted {
					t.Errorf("evicted: %v", evicted)
				}
			})
		})
	}
}

func TestTooManyWatchedPrefixesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		for i := range 65 {
			ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
			defer ws.CloseNow()
			webtest.Send(t, ws, `{"op":"watch","prefix":%q}`, fmt.Sprint(i))
		}
		synctest.Wait()
		if n := p.node.Metrics().Transports.Limited[node.LimitPrefixes]; n != 1 {
			t.Errorf("%d refusals", n)
		}
	})
}
