package node

import (
	"fmt"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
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
	case !n.permitsLocked(s, c):
		return locks.NotAllowed
	}
	return 0
}

// permitsLocked reports whether the caller's scope and prefixes cover a command.
// It marks an operator's command for the table, which checks ownership.
func (n *Node) permitsLocked(s *Session, c *locks.Command) bool {
	c.Operator = n.cfg.Table.OwnerOnly && s.caller.May(auth.Operate, c.Key)
	if s.caller == nil {
		return true
	}
	scope := scopes[c.Op]
	return scope == 0 || s.caller.May(scope, c.Key)
}

// denyRepliesLocked reports the NotAllowed replies to a session's batch, whether
// they come from permitsLocked or from the table's ownership check.
func (n *Node) denyRepliesLocked(s *Session, replies []locks.Reply) {
	for i := range replies {
		r := &replies[i]
		if r.Code != locks.NotAllowed {
			continue
		}
		why := Refusal(s.caller, r.Op, r.Key)
		if why == "" {
			why = fmt.Sprintf("the ticket or lock belongs to another identity than %q", s.caller.Name())
		}
		n.denyLocked(Denial{Kind: NotAllowed, Identity: s.caller.Name(), Remote: s.from.Remote, Op: r.Op.String(), Key: string(r.Key), Reason: why})
	}
}
