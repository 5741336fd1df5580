package ws

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/webtest"
)

// newJoiningServer starts a node in a cluster of two whose peer is unreachable. It serves no locks
// until its startup grace period ends.
func newJoiningServer(t *testing.T) *testServer {
	cluster := &node.Cluster{}
	m := &cluster.Machine
	m.Names, m.Rank = []string{"n1", "n2"}, 1
	m.Heartbeat, m.FailureTimeout, m.StartGrace, m.LogBytes = 100*time.Millisecond, time.Second, 30*time.Second, 1<<20
	return newTestServerWithNode(t, Config{}, node.Config{Name: "n2", Native: "192.0.2.2:7620", Cluster: cluster})
}

// A node that is not active accepts watches, but closes with "moved" on a lock request. The watcher
// stays connected and sees the node become active.
func TestWebSocketAtAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newJoiningServer(t)
		defer p.shutdown()
		watching, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer watching.CloseNow()
		webtest.Send(t, watching, `{"op":"watch","types":["role"]}`)
		asking, _ := webtest.DialSocket(t, p.dialPipe, nil)
		webtest.Send(t, asking, `{"op":"release","id":1,"key":"k","token":8}`)
		messages, err := webtest.ReadUntil(asking, "")
		if websocket.CloseStatus(err) != 4307 || !slices.Equal(messages, []string{`{"push":"moved","active":null}`}) {
			t.Errorf("heard %q, then %v", messages, err)
		}
		if messages, err := webtest.ReadUntil(watching, `"type":"role"`); err != nil {
			t.Errorf("heard %q, then %v", messages, err)
		}
		webtest.Send(t, watching, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		if messages, err := webtest.ReadUntil(watching, `"status":"granted"`); err != nil {
			t.Errorf("heard %q, then %v", messages, err)
		}
	})
}

// A node that steps down sends a single "moved" push and closes the connection.
func TestStepDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":2,"key":"k"}`)
		webtest.ReadUntil(ws, "position")
		c := p.openSockets()[0]
		c.Push(&locks.Reply{Op: locks.OpAcquire, Ref: 2, Code: locks.Moved})
		c.Push(&locks.Reply{Code: locks.Moved})
		if messages, err := webtest.ReadUntil(ws, ""); websocket.CloseStatus(err) != 4307 || !slices.Equal(messages, []string{`{"push":"moved","active":null}`}) {
			t.Errorf("got %q, then %v", messages, err)
		}
	})
}

// onReply is a sink that calls a function for each reply, under the node's mutex.
type onReply func(r *locks.Reply)

func (f onReply) Push(r *locks.Reply) { f(r) }

// A node that resumes after stepping down pushes "moved", and grants keys in the same step.
func TestGrantAfterMovedIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		var token locks.Token
		holder := p.node.Open(locks.Origin{}, onReply(func(r *locks.Reply) {
			if token = r.Token; r.Code == locks.Extended {
				p.openSockets()[0].Push(&locks.Reply{Code: locks.Moved})
			}
		}))
		defer holder.Close()
		key := []byte("k")
		holder.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		webtest.ReadUntil(ws, "position")
		holder.Do([]locks.Command{{Op: locks.OpExtend, Key: key, Token: token}, {Op: locks.OpRelease, Key: key, Token: token}})
		if messages, _ := webtest.ReadUntil(ws, ""); len(messages) != 1 {
			t.Errorf("got %q", messages)
		}
		time.Sleep(time.Second)
		if view, _, _ := p.node.View(key, 1, 0); view.HoldersTotal > 0 {
			t.Error("the key is held for nobody")
		}
	})
}
