package ws

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/node"
	"holdfast/internal/node/nodetest"
	"holdfast/internal/web/webtest"
)

// newGatedServer starts a server whose replies wait for a fake journal until open is called.
func newGatedServer(t *testing.T) (p *testServer, open func()) {
	journal := new(nodetest.Gate)
	p = newTestServerWithNode(t, Config{}, node.Config{Name: "n1", Journal: journal, JournalFirst: true})
	return p, func() {
		synctest.Wait()
		journal.Open(p.node)
	}
}

// A cancel finds an earlier acquire whose Queued reply is still waiting for the journal.
func TestCancelWhileRepliesAreGated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := newGatedServer(t)
		defer p.shutdown()
		holder, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer holder.CloseNow()
		webtest.Send(t, holder, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		open()
		if messages, err := webtest.ReadUntil(holder, `"granted"`); err != nil {
			t.Fatalf("heard %q, then %v", messages, err)
		}
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":5,"key":"k","ticket":"01010101010101010101010101010101"}`)
		webtest.Send(t, ws, `{"op":"cancel","id":6,"target":5}`)
		open()
		messages, err := webtest.ReadUntil(ws, `"id":6`)
		if want := []string{
			`{"push":"position","id":5,"position":1}`, `{"id":5,"status":"not-granted","key":"k","reason":"cancelled"}`, `{"id":6,"status":"cancelled"}`,
		}; err != nil || !slices.Equal(messages, want) {
			t.Errorf("heard %q, then %v; want %q", messages, err, want)
		}
		if st := p.node.Status().Stats; st.Waiters != 0 {
			t.Errorf("%d still wait", st.Waiters)
		}
	})
}

// Before closing for a protocol error, the server sends the responses to earlier requests, even
// those that wait for the journal.
func TestProtocolErrorWhileRepliesAreGated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := newGatedServer(t)
		defer p.shutdown()
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		webtest.Send(t, ws, `{"op":"release","id":2,"key":"k","token":8}`)
		webtest.Send(t, ws, `{"op":"dance"}`)
		open()
		messages, err := webtest.ReadUntil(ws, "")
		if len(messages) != 2 || !strings.Contains(messages[0], `"granted"`) || !strings.Contains(messages[1], `"not-holder"`) {
			t.Errorf("heard %q", messages)
		}
		if websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("ended with %v", err)
		}
	})
}

// Shutdown does not wait for replies that the journal is holding back.
func TestShutdownWhileRepliesAreGated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newGatedServer(t)
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		webtest.Send(t, ws, `{"op":"dance"}`)
		synctest.Wait()
		began := time.Now()
		p.shutdown()
		if took := time.Since(began); took > time.Second { // the timeout in testServer.shutdown
			t.Errorf("it took %v", took)
		}
	})
}
