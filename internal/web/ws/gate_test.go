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

// newGatedPort is the port of a node whose answers wait for open.
func newGatedPort(t *testing.T) (p *port, open func()) {
	journal := new(nodetest.Gate)
	p = newPortOf(t, Config{}, node.Config{Name: "n1", Journal: journal, JournalFirst: true})
	return p, func() {
		synctest.Wait()
		journal.Open(p.node)
	}
}

// A cancel finds the acquire before it whose place in line was not told yet.
func TestWebSocketCancelWhileAnswersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := newGatedPort(t)
		defer p.shutdown()
		holder, _ := webtest.DialSocket(t, p.pipe, nil)
		defer holder.CloseNow()
		webtest.Send(t, holder, `{"op":"acquire","id":1,"key":"k"}`)
		open()
		if heard, err := webtest.ReadUntil(holder, `"granted"`); err != nil {
			t.Fatalf("heard %q, then %v", heard, err)
		}
		ws, _ := webtest.DialSocket(t, p.pipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","id":5,"key":"k","ticket":"01010101010101010101010101010101"}`)
		webtest.Send(t, ws, `{"op":"cancel","id":6,"target":5}`)
		open()
		heard, err := webtest.ReadUntil(ws, `"id":6`)
		if want := []string{
			`{"push":"position","id":5,"position":1}`, `{"id":5,"status":"not-granted","key":"k","reason":"cancelled"}`, `{"id":6,"status":"cancelled"}`,
		}; err != nil || !slices.Equal(heard, want) {
			t.Errorf("heard %q, then %v; want %q", heard, err, want)
		}
		if st := p.node.Status().Stats; st.Waiters != 0 {
			t.Errorf("%d still wait", st.Waiters)
		}
	})
}

// A client that makes a mistake gets the answers to what came before it.
func TestWebSocketMisuseWhileAnswersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := newGatedPort(t)
		defer p.shutdown()
		ws, _ := webtest.DialSocket(t, p.pipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","id":1,"key":"k"}`)
		webtest.Send(t, ws, `{"op":"release","id":2,"key":"k","token":8}`)
		webtest.Send(t, ws, `{"op":"dance"}`)
		open()
		heard, err := webtest.ReadUntil(ws, "")
		if len(heard) != 2 || !strings.Contains(heard[0], `"granted"`) || !strings.Contains(heard[1], `"not-holder"`) {
			t.Errorf("heard %q", heard)
		}
		if websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("ended with %v", err)
		}
	})
}

// The end of the server does not wait for the gate.
func TestWebSocketKillWhileAnswersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newGatedPort(t)
		ws, _ := webtest.DialSocket(t, p.pipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","id":1,"key":"k"}`)
		webtest.Send(t, ws, `{"op":"dance"}`)
		synctest.Wait()
		began := time.Now()
		p.shutdown()
		if took := time.Since(began); took > time.Second { // what shutdown gives it
			t.Errorf("it took %v", took)
		}
	})
}
