package native

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unique"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// handleHello handles a request that arrives before a hello was accepted.
func (c *conn) handleHello(r *wire.Request) closeReason {
	if r.Op != wire.OpHello {
		return c.rejectUnexpected(r, fmt.Sprintf("%v before the hello, which must come first", r.Op))
	}
	if err := r.Check(); err != nil {
		frame := errorReply(r, wire.CodeBadArgument, err.Error())
		c.sendNow(&frame)
		return stillOpen
	}
	caller, refusal := c.authenticate(r)
	if refusal != nil {
		return c.closeWithError(unauthenticated, refusal)
	}
	c.in.helloDone = true
	c.in.setDeadline(time.Time{})
	c.caller.Store(caller)
	c.openSession(r, caller)
	if caller.Revoked() { // a revocation since authenticate may have missed this connection
		c.interrupt(tokenRevoked)
	}
	return stillOpen
}

// authenticate returns the caller that the hello's auth token identifies, or an error reply.
func (c *conn) authenticate(r *wire.Request) (*auth.Caller, *wire.Reply) {
	if c.srv.cfg.Auth == nil {
		return nil, nil
	}
	caller, err := c.srv.cfg.Auth.Identify(r.Auth, remoteIP(c.nc), time.Now())
	if err == nil {
		return caller, nil
	}
	code := wire.CodeUnauthenticated
	if refused, ok := errors.AsType[*auth.Refused](err); ok && refused.Wait > 0 {
		code = wire.CodeLimit
	}
	c.reportDenial(node.Unauthenticated, err.Error())
	return nil, &wire.Reply{Op: wire.OpHello, Status: wire.StatusError, ID: r.ID, Code: code, Message: []byte("auth: " + err.Error())}
}

// reportDenial logs and counts an authentication or TLS failure.
func (c *conn) reportDenial(kind node.DenialKind, reason string) {
	c.srv.cfg.Node.Deny(c.srv.cfg.Logger, node.Denial{Kind: kind, Identity: c.caller.Load().Name(), Remote: c.remoteAddr, Reason: reason})
}

// RevokeCallers closes the connections whose auth token has been revoked.
func (s *Server) RevokeCallers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.caller.Load().Revoked() {
			c.interrupt(tokenRevoked)
		}
	}
}

// openSession sends the welcome and then opens the session, so that the welcome precedes any push
// from the node. If the node steps down between the two, openSession sends the "moved" push that
// the session missed.
func (c *conn) openSession(r *wire.Request, caller *auth.Caller) {
	c.answersChallenges, c.challenge.confirmed = r.Options&wire.OptionChallenge != 0, c.srv.possibleTakeovers()
	st, active := c.srv.cfg.Node.Status(), c.srv.activeNode()
	hello := welcomeReply(&st, active, c.srv.cfg.Software, r.ID)
	list := c.srv.cfg.Node.NodeList()
	hello.HTTP = []byte(c.srv.cfg.HTTP)
	hello.Cluster, hello.Peers = []byte(list.Cluster), []byte(list.Peers)
	if c.isTunnel { // clients expect the instance ID at the end
		hello.HTTP = []byte(strings.Replace(c.srv.cfg.HTTP, " #", " "+wire.TunnelMark+" #", 1))
	}
	c.sendNow(hello)
	c.wantsNodes, c.wantsEpochs = r.Options&wire.OptionNodes != 0, r.Options&wire.OptionEpochs != 0
	c.wantsDetails = r.Options&wire.OptionDetails != 0
	c.acquireBudget = c.srv.cfg.MaxPending
	c.clientSoftware = unique.Make(string(r.Software))
	c.sess = c.srv.cfg.Node.OpenFor(caller, locks.Origin{
		Owner: string(r.Owner), Remote: c.remoteAddr, Transport: "native", Identity: caller.Name(),
	}, c)
	if active.Here && !c.srv.activeNode().Here {
		c.Push(&locks.Reply{Code: locks.Moved})
	}
}

// wrongPortMessage is the text sent to a client that uses HTTP or unexpected TLS on the native
// port.
func (s *Server) wrongPortMessage() string {
	line := "This port speaks Holdfast's native protocol"
	if s.cfg.TLS != nil {
		line += " over TLS"
	}
	if hint := s.cfg.HTTPHint; hint != "" {
		line += ", HTTP is served at " + hint
	}
	return line + ".\n"
}

// httpPrefixes are the first four bytes of HTTP requests; PRI begins HTTP/2.
var httpPrefixes = []string{"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC", "PRI "}

// checkProtocol detects HTTP or TLS in the first bytes of a connection. No valid frame starts like
// either, because its length would be out of range.
func (c *conn) checkProtocol() closeReason {
	b := c.in.bytes()
	if len(b) < 4 || b[0] == 0 {
		return stillOpen
	}
	line := c.srv.wrongPortMessage()
	if b[0] == 0x16 && b[1] == 0x03 { // a TLS handshake record
		c.finalMessage = []byte(line)
		return wrongProtocol
	}
	if slices.Contains(httpPrefixes, string(b[:4])) {
		c.finalMessage = []byte("HTTP/1.1 400 Bad Request\r\n\r\n" + line)
		return wrongProtocol
	}
	return stillOpen
}
