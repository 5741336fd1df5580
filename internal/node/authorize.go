package node

import (
	"log/slog"
	"strconv"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
)

// What a client may do is judged here, below every transport, so that none can
// forget it or do it differently.

// scopes are those that commands need. What is not listed does nothing to
// others, or is the node's own doing.
var scopes = map[locks.Op]auth.Scope{
	locks.OpAcquire: auth.Lock, locks.OpRelease: auth.Lock, locks.OpExtend: auth.Lock, locks.OpCancelTicket: auth.Lock,
	locks.OpForce: auth.Operate, locks.OpRemoveWaiter: auth.Operate,
}

// OpenFor is Open for a client that has shown a token: commands beyond its rights
// are answered NotAllowed. nil = one who may do everything.
func (n *Node) OpenFor(caller *auth.Caller, o locks.Origin, sink Sink) *Session {
	s := n.Open(o, sink)
	s.caller = caller
	return s
}

// Refusal says why a caller may not do that to a key, for whoever words the
// answer; "" if it may.
func Refusal(caller *auth.Caller, op locks.Op, key []byte) string {
	if scope := scopes[op]; scope != 0 {
		return caller.Refusal(scope, string(key))
	}
	return ""
}

// refusalLocked says why a command of a client is not for the table; 0 = it is.
func (n *Node) refusalLocked(now locks.Time, s *Session, c *locks.Command, r *rate) locks.Code {
	switch {
	case !n.rates.admits(now, r, c.Op):
		return locks.LimitRequests
	case !n.permitsLocked(now, s, c):
		return locks.NotAllowed
	}
	return 0
}

// permitsLocked says whether the session's client may do that, and tells of it if
// not. It marks an operator's command for the table, which knows who owns a grant.
func (n *Node) permitsLocked(now locks.Time, s *Session, c *locks.Command) bool {
	c.Operator = n.cfg.Table.OwnerOnly && s.caller.May(auth.Operate, c.Key)
	if s.caller == nil {
		return true
	}
	scope := scopes[c.Op]
	if scope == 0 || s.caller.May(scope, c.Key) {
		return true
	}
	why := Refusal(s.caller, c.Op, c.Key)
	n.noted.add(feed.Auth)
	n.feed.Add(n.clock.wall(now), feed.Notice{Type: feed.Auth, Who: s.caller.Name(), From: s.from.Remote, Text: why}, c.Key)
	n.reportLocked(slog.LevelWarn, "not allowed", "event", "auth", "identity", s.caller.Name(), "remote", s.from.Remote,
		"op", c.Op.String(), "key", strconv.Quote(string(c.Key)), "err", why)
	return false
}
