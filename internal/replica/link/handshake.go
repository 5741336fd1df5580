package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
)

// refusal is the error for a link that this node or the peer has deliberately rejected. Unlike a
// broken connection, it is logged as a warning.
type refusal struct {
	byPeer bool
	status int // HTTP status, if refused before the upgrade
	text   string
}

func (r *refusal) Error() string { return r.text }

var (
	errNoSecret = &refusal{text: "no cluster secret is set"}
	errBadProof = &refusal{text: "the second proof does not fit this node's cluster secret"}
	errStopping = errors.New("this node stops")
)

func wrongNodeMessage(actual, intended, dialler string) string {
	return fmt.Sprintf("that is node %q, not %q: correct the address of %q in the peers list of %q", actual, intended, intended, dialler)
}

// newConn wraps a WebSocket whose handshake is still in progress.
func (t *Transport) newConn(ws *websocket.Conn, buffered *bufferedConn, raw net.Conn, name string, rank replica.Rank, dialled bool) *conn {
	return &conn{
		transport: t, peerName: name, peerRank: rank, dialled: dialled, ws: ws, buffered: buffered, raw: raw, timeout: t.cfg.Timeout, openedAt: time.Now(),
		outbox: newOutbox(), flow: newFlowControl(t.cfg.Timeout), writerDone: make(chan struct{}),
		controlAssembler: assembler{maxMessageBytes: maxControlBytes}, bulkAssembler: assembler{maxMessageBytes: maxBulkBytes},
	}
}

// readProof verifies the peer's second proof and records which secret it used.
func (c *conn) readProof(secrets []string, label string, parts ...[]byte) error {
	c.ws.SetReadLimit(macBytes)
	kind, mac, err := c.ws.Read(context.Background())
	if err != nil {
		return fmt.Errorf("read the second proof: %w", translateCloseError(err))
	}
	i := matchSecret(secrets, mac, label, parts...)
	if kind != websocket.MessageBinary || i < 0 {
		return errBadProof
	}
	c.secret = secrets[i]
	return nil
}

// abortHandshake closes a connection whose handshake failed, sending the reason in the close frame
// within Config.Timeout.
func (c *conn) abortHandshake(cause error) {
	c.raw.SetDeadline(time.Now().Add(c.timeout))
	c.ws.Close(websocket.StatusPolicyViolation, truncateCloseReason(cause.Error()))
	c.raw.Close()
	c.ws.CloseNow()
}

// translateCloseError converts a WebSocket close error into the peer's reason, as a refusal if it
// was a policy violation.
func translateCloseError(err error) error {
	closeErr, ok := errors.AsType[websocket.CloseError](err)
	switch {
	case !ok:
		return err
	case closeErr.Code == websocket.StatusPolicyViolation:
		return &refusal{byPeer: true, text: closeErr.Reason}
	}
	return fmt.Errorf("closed by the peer: %q", closeErr.Reason)
}

// ignorePing suppresses pongs. The protocol uses no pings, and a ping flood must not cause a pong
// flood.
func ignorePing(context.Context, []byte) bool { return false }
