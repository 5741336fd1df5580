package node

import (
	"fmt"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
)

// Authorization is checked here, below all transports, so that none can omit it or apply different
// rules.

// requiredScopes maps each operation to the scope that it needs. Unlisted operations do not affect
// other clients, or are issued by the node itself.
var requiredScopes = map[locks.Op]auth.Scope{
	locks.OpAcquire: auth.Lock, locks.OpRelease: auth.Lock, locks.OpExtend: auth.Lock, locks.OpCancelTicket: auth.Lock,
	locks.OpForce: auth.Operate, locks.OpRemoveWaiter: auth.Operate,
	locks.OpAddResources: auth.Operate, locks.OpRemoveResources: auth.Operate, locks.OpEnable: auth.Operate,
	locks.OpDisable: auth.Operate, // or auth.Lock for the holder
}

// OpenFor is Open for an authenticated client: commands beyond its rights are answered with
// NotAllowed. A nil caller may do everything.
func (n *Node) OpenFor(caller *auth.Caller, o locks.Origin, sink Sink) *Session {
	s := n.Open(o, sink)
	s.caller = caller
	return s
}

// Refusal returns the message that explains why caller may not apply op to key, or "" if it may.
func Refusal(caller *auth.Caller, op locks.Op, key []byte) string {
	if scope := requiredScopes[op]; scope != 0 {
		return caller.Refusal(scope, string(key))
	}
	return ""
}

// refusalCodeLocked applies the rate limit and authorization to a command. It returns the code to
// refuse it with, or 0 if the table may run it.
//
// A repeat is exempt from the rate limit, as it is from the table's limits. Its claim was admitted
// before, and after a role change all clients must repeat theirs within the grace period.
func (n *Node) refusalCodeLocked(now locks.Time, s *Session, c *locks.Command, r *rateBucket) locks.Code {
	switch {
	case r != nil && !n.table.IsRepeat(now, c) && !n.rateLimiter.allow(now, r, c.Op):
		return locks.LimitRequests
	case !n.authorizeLocked(s, c):
		return locks.NotAllowed
	}
	return 0
}

// authorizeLocked reports whether the caller's scope and prefixes cover a command. It also marks an
// operator's command for the table, which checks ownership.
func (n *Node) authorizeLocked(s *Session, c *locks.Command) bool {
	c.Operator = s.caller == nil || s.caller.May(auth.Operate, c.Key)
	switch {
	case c.Operator, isProbe(c):
		return true
	case c.Op == locks.OpDisable:
		return s.caller.May(auth.Lock, c.Key)
	}
	scope := requiredScopes[c.Op]
	return scope == 0 || s.caller.May(scope, c.Key)
}

// isProbe reports whether c is the request with which clients look for the active node. No grant has
// token 0, so it changes and reveals nothing.
func isProbe(c *locks.Command) bool {
	return c.Op == locks.OpRelease && c.Token == 0 && string(c.Key) == "holdfast-ready"
}

// reportDeniedLocked records a denial for a NotAllowed reply, whether it comes from authorizeLocked or
// from the table's ownership check.
func (n *Node) reportDeniedLocked(s *Session, r *locks.Reply) {
	reason := Refusal(s.caller, r.Op, r.Key)
	if reason == "" {
		reason = fmt.Sprintf("the ticket or lock belongs to another identity than %q", s.caller.Name())
	}
	n.denyLocked(Denial{Kind: NotAllowed, Identity: s.caller.Name(), Remote: s.origin.Remote, Op: r.Op.String(), Key: string(r.Key), Reason: reason})
}
