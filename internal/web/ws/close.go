package ws

import (
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// closure is a reason to close a connection.
type closure struct {
	text  string               // for the close frame and the log
	code  websocket.StatusCode // 0: nobody is there to read a close frame
	flush bool                 // queued messages are sent first
}

var (
	disconnected    = &closure{"closed by the client, or broken", 0, false}
	unresponsive    = &closure{"ping timeout", 0, false}
	shuttingDown    = &closure{"this node is stopping", websocket.StatusGoingAway, true}
	tooBig          = &closure{"message too big", websocket.StatusMessageTooBig, true}
	moved           = &closure{"another node is active", 4307, true}
	noHello         = &closure{"expected a hello with an auth token", 4401, true}
	unauthenticated = &closure{"not authenticated", 4401, true}
	revoked         = &closure{"auth token revoked", 4401, true}
	signedOut       = &closure{"signed out", 4401, true}
	mayNotWatch     = &closure{`the auth token no longer has the "read" scope`, 4403, true}
	tooManyGuesses  = &closure{"too many wrong auth tokens from this address", 4429, true}
	tooSlow         = &closure{"unread responses exceed HOLDFAST_OUTPUT_LIMIT", 4429, false}
)

// denials are the closures that count as a denial. Client.Authenticate reports a hello's token itself.
var denials = map[*closure]node.DenialKind{noHello: node.Unauthenticated, revoked: node.Unauthenticated, mayNotWatch: node.NotAllowed}

const (
	// closeTimeout bounds the last writes and the closing handshake. A node stops within five
	// seconds, and native connections may have used one of them.
	closeTimeout = 4 * time.Second
	maxCloseText = 123 // bytes, by RFC 6455
)

// close asks the writer to end the connection. It does not block; the first reason wins.
func (c *socket) close(why *closure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked(why)
}

func (c *socket) closeLocked(why *closure) {
	if !c.closing.CompareAndSwap(nil, why) {
		return
	}
	timeout := closeTimeout
	if why.code == 0 {
		timeout = 0
	}
	c.aborter = time.AfterFunc(timeout, c.abort)
	c.Flush()
}

// abort drops the connection without a close frame.
func (c *socket) abort() {
	c.cancel()
	c.net.raw().Close()
}

// evict fails the reader and the writer because the node's buffers are full. Waiting to send
// a close frame would keep the memory.
func (c *socket) evict() { c.net.raw().SetDeadline(time.Unix(1, 0)) }

// violation closes the connection for a protocol error, after the responses to earlier requests.
func (c *socket) violation(text string) {
	c.endSession()
	c.close(&closure{text, websocket.StatusPolicyViolation, true})
}

func (c *socket) sendClose() {
	why := c.closing.Load()
	code := why.code
	if why == moved && c.node.Status().Role == node.Stopping {
		code = websocket.StatusServiceRestart
	}
	if code != 0 {
		c.ws.Close(code, reply.Shorten(why.text, maxCloseText))
	}
}
