package ws

import (
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// closeReason describes why and how a connection is closed.
type closeReason struct {
	text       string               // for the close frame and the log
	code       websocket.StatusCode // 0: the client is gone, so send no close frame
	flushFirst bool                 // queued messages are sent first
}

var (
	closeDisconnected        = &closeReason{"closed by the client, or broken", 0, false}
	closePingTimeout         = &closeReason{"ping timeout", 0, false}
	closeShutdown            = &closeReason{"this node is stopping", websocket.StatusGoingAway, true}
	closeMessageTooBig       = &closeReason{"message too big", websocket.StatusMessageTooBig, true}
	closeMoved               = &closeReason{"another node is active", 4307, true}
	closeActiveLost          = &closeReason{"the connection to the active node was lost", 4307, true}
	closeNoHello             = &closeReason{"expected a hello with an auth token", 4401, true}
	closeUnauthenticated     = &closeReason{"not authenticated", 4401, true}
	closeTokenRevoked        = &closeReason{"auth token revoked", 4401, true}
	closeSignedOut           = &closeReason{"signed out", 4401, true}
	closeReadScopeLost       = &closeReason{`the auth token no longer has the "read" scope`, 4403, true}
	closeTooManyAuthFailures = &closeReason{"too many wrong auth tokens from this address", 4429, true}
	closeSlowClient          = &closeReason{"unread responses exceed HOLDFAST_OUTPUT_LIMIT", 4429, false}
)

// denialKinds lists the close reasons that are recorded as auth denials. Client.Authenticate
// records a hello's invalid token itself.
var denialKinds = map[*closeReason]node.DenialKind{closeNoHello: node.Unauthenticated, closeTokenRevoked: node.Unauthenticated, closeReadScopeLost: node.NotAllowed}

const (
	// closeTimeout limits the last writes and the closing handshake. A node must stop within five
	// seconds, and closing native connections may already have taken one.
	closeTimeout = 4 * time.Second
	maxCloseText = 123 // bytes, by RFC 6455
)

// close asks the writer to close the connection. It does not block, and the first reason wins.
func (c *socket) close(reason *closeReason) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked(reason)
}

func (c *socket) closeLocked(reason *closeReason) {
	if !c.closeReason.CompareAndSwap(nil, reason) {
		return
	}
	timeout := closeTimeout
	if reason.code == 0 {
		timeout = 0
	}
	c.abortTimer = time.AfterFunc(timeout, c.abort)
	c.Flush()
}

// abort drops the connection without a close frame.
func (c *socket) abort() {
	c.cancel()
	c.transport.rawConn().Close()
}

// evict makes all reads and writes fail, to free memory when the node's buffer limit is reached. It
// sends no close frame, because waiting to do so would retain the memory.
func (c *socket) evict() { c.transport.rawConn().SetDeadline(time.Unix(1, 0)) }

// closeForViolation closes the connection for a protocol error, after the responses to earlier
// requests.
func (c *socket) closeForViolation(text string) {
	c.endSession()
	c.close(&closeReason{text, websocket.StatusPolicyViolation, true})
}

func (c *socket) sendClose() {
	reason := c.closeReason.Load()
	code := reason.code
	if reason == closeMoved && c.node.Status().Role == node.Stopping {
		code = websocket.StatusServiceRestart
	}
	if code != 0 {
		c.ws.Close(code, reply.Truncate(reason.text, maxCloseText))
	}
}
