package native

import (
	"errors"
	"fmt"
	"slices"
	"time"
	"unique"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// hello handles what comes before the hello was accepted.
func (c *conn) hello(r *wire.Request) ending {
	if r.Op != wire.OpHello {
		return c.misused(r, fmt.Sprintf("%v before the hello, which must come first", r.Op))
	}
	if err := r.Check(); err != nil {
		frame := errorTo(r, wire.CodeBadArgument, err.Error())
		c.answer(&frame)
		return goesOn
	}
	caller, refusal := c.identify(r)
	if refusal != nil {
		return c.lastWord(unauthenticated, refusal)
	}
	c.in.greeted = true
	c.in.deadline(time.Time{})
	c.caller.Store(caller)
	c.open(r, caller)
	if caller.Revoked() { // since then: RevokeCallers may not have seen it
		c.interrupt(revoked)
	}
	return goesOn
}

// identify says who shows the hello's auth token, or what to answer.
func (c *conn) identify(r *wire.Request) (*auth.Caller, *wire.Reply) {
	if c.srv.cfg.Auth == nil {
		return nil, nil
	}
	caller, err := c.srv.cfg.Auth.Identify(r.Auth, addrOf(c.nc), time.Now())
	if err == nil {
		return caller, nil
	}
	code := wire.CodeUnauthenticated
	if refused, ok := errors.AsType[*auth.Refused](err); ok && refused.Wait > 0 {
		code = wire.CodeLimit
	}
	c.deny(node.Unauthenticated, err.Error())
	return nil, &wire.Reply{Op: wire.OpHello, Status: wire.StatusError, ID: r.ID, Code: code, Message: []byte("auth: " + err.Error())}
}

// deny reports that the connection is refused.
func (c *conn) deny(kind node.DenialKind, reason string) {
	c.srv.cfg.Node.Deny(c.srv.cfg.Logger, node.Denial{Kind: kind, Identity: c.caller.Load().Name(), Remote: c.remote, Reason: reason})
}

// RevokeCallers ends the connections of those whose token counts no more.
func (s *Server) RevokeCallers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.caller.Load().Revoked() {
			c.interrupt(revoked)
		}
	}
}

// open welcomes the client and begins its session, in this order: the welcome
// is the first thing that a client reads, and whatever the node has to say
// comes after it. What it had to say in between is made up for.
func (c *conn) open(r *wire.Request, caller *auth.Caller) {
	st, active := c.srv.cfg.Node.Status(), c.srv.active()
	hello := welcome(&st, active, c.srv.cfg.Software, r.ID)
	hello.HTTP = []byte(c.srv.cfg.HTTP)
	c.answer(hello)
	c.wantsNodes = r.Options&wire.OptionNodes != 0
	c.room = c.srv.cfg.MaxPending
	c.software = unique.Make(string(r.Software))
	c.sess = c.srv.cfg.Node.OpenFor(caller, locks.Origin{
		Owner: string(r.Owner), Remote: c.remote, Transport: "native", Identity: caller.Name(),
	}, c)
	if active.Here && !c.srv.active().Here {
		c.Push(&locks.Reply{Code: locks.Moved})
	}
}

// strangerLine tells who speaks another protocol where he is.
func (s *Server) strangerLine() string {
	line := "This port speaks Holdfast's native protocol"
	if s.cfg.TLS != nil {
		line += " over TLS"
	}
	if hint := s.cfg.HTTPHint; hint != "" {
		line += ", HTTP is served at " + hint
	}
	return line + ".\n"
}

// httpMethods are the first four bytes of HTTP requests; PRI begins HTTP/2.
var httpMethods = []string{"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC", "PRI "}

// stranger looks at the first bytes of a connection. No frame begins like any
// of these, as its length would be out of range.
func (c *conn) stranger() ending {
	b := c.in.bytes()
	if len(b) < 4 || b[0] == 0 {
		return goesOn
	}
	line := c.srv.strangerLine()
	if b[0] == 0x16 && b[1] == 0x03 { // a TLS handshake record
		c.last = []byte(line)
		return wrongProtocol
	}
	if slices.Contains(httpMethods, string(b[:4])) {
		c.last = []byte("HTTP/1.1 400 Bad Request\r\n\r\n" + line)
		return wrongProtocol
	}
	return goesOn
}
