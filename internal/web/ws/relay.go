package ws

import (
	"bytes"
	"context"
	"errors"

	"github.com/coder/websocket"

	"holdfast/internal/web/reply"
)

// relay is a standby's connection to the active node on behalf of one client. It opens at the
// client's first lock operation, and from then on carries every request except watch and unwatch.
// That includes ping: the holder of a bound lock takes a pong as proof that the active node still
// has its connection. For the same reason a relay is never reopened: both connections end together.
type relay struct {
	conn  *websocket.Conn
	close func()
	done  chan struct{} // closed when copyResponses has returned
}

// maxResponseBytes limits a message from the active node. The largest lists 1,000 holders, each with
// an owner and a value of about 256 bytes that JSON escapes can make six times as long, and with
// 65,535 slot numbers among them.
const maxResponseBytes = 4 << 20

// relayMessage passes a client's message to the active node, if that is where it belongs, and
// reports whether it did. The active node also gets invalid messages, so that it responds to the
// earlier ones before it closes.
func (c *socket) relayMessage(m *message, text []byte) bool {
	if m.op == "watch" || m.op == "unwatch" {
		return false
	}
	if _, known := opHandlers[m.op]; known && m.op != "ping" && c.relay == nil && c.sess == nil && c.isAuthenticated() {
		c.openRelay()
	}
	if c.relay == nil {
		return false
	}
	c.relay.send(text)
	return true
}

// openRelay sets c.relay, unless this node is to respond itself: with a result or with "moved".
func (c *socket) openRelay() {
	if c.client.DialActive == nil {
		return
	}
	conn, closeConn := c.client.DialActive(c.ctx)
	if conn == nil {
		return
	}
	conn.SetReadLimit(maxResponseBytes)
	c.relay = &relay{conn, closeConn, make(chan struct{})}
	go c.relay.copyResponses(c)
	c.relay.send(reply.JSON(struct {
		Op    string `json:"op"`
		Auth  string `json:"auth,omitempty"`
		Owner string `json:"owner,omitempty"`
	}{"hello", c.authToken, c.owner}))
}

// send blocks while the active node does not read. It leaves a failure to copyResponses, which also
// learns the reason.
func (r *relay) send(text []byte) { r.conn.Write(context.Background(), websocket.MessageText, text) }

var heartbeatText = reply.JSON(heartbeatPush{"hb"})

// copyResponses sends the active node's messages to the client, and then closes c as the active
// node closed the relay. It blocks on a slow client, so the active node's output limit applies.
func (r *relay) copyResponses(c *socket) {
	defer close(r.done)
	memory := c.node.NewBuffer(c.client.Remote, c.evict)
	defer memory.Close()
	for {
		memory.Set(0)
		_, text, err := r.conn.Read(context.Background())
		memory.Set(len(text))
		if closed, ok := errors.AsType[websocket.CloseError](err); ok {
			c.close(&closeReason{closed.Reason, closed.Code, true})
			return
		}
		switch {
		case err != nil:
			if c.closeReason.Load() == nil {
				c.sendLocal(movedPush{Push: "moved"}) // this node may still take the lost one for active
			}
			c.close(closeActiveLost)
			return
		case bytes.Equal(text, heartbeatText): // c sends its own
		case c.bufferMessage(text) != nil || c.transport.flush() != nil:
			c.close(closeDisconnected)
			return
		}
	}
}

// closeRelay closes the relay, if any, and waits for its goroutine.
func (c *socket) closeRelay() {
	if c.relay != nil {
		c.relay.close()
		<-c.relay.done
	}
}
