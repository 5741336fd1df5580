package client

import "holdfast/wire"

// push is an unsolicited message from the server.
type push struct {
	op         wire.Op
	token      uint64
	reason     wire.Reason
	waiters    uint32
	addr, node string
	nodes      string
	cluster    string
}

// handlePush acts on a push from n's node. Unknown kinds are ignored.
func (c *Client) handlePush(n *conn, p *push) {
	switch p.op {
	case wire.OpLost:
		reason := lostReason(p.reason)
		for _, l := range c.registry.recordLoss(p.token, reason) {
			if reason == LostExpired {
				l.expire()
			} else {
				l.lose(reason)
			}
		}
	case wire.OpContended:
		for _, l := range c.registry.recordContention(p.token, int(p.waiters)) {
			l.startCallback()
		}
	case wire.OpMoved:
		n.recentGrants.clear()
		c.beginOutage()
		c.handleRedirect(n, p.addr, p.node)
	case wire.OpNodes:
		c.setNodes(n, p.nodes, p.cluster)
	case wire.OpPing:
		n.answerChallenge()
	}
}

// answerChallenge lets the node go on with what it holds back: see wire.OptionChallenge.
func (n *conn) answerChallenge() {
	cl := n.c.calls.get("")
	cl.handler = ignoreResult{}
	if err := n.send(cl, &wire.Request{Op: wire.OpPing, Flags: wire.FlagEcho}, n.c.clock.now()); err != nil {
		n.c.calls.put(cl)
		n.close(err)
	}
}

func lostReason(r wire.Reason) Reason {
	switch r {
	case wire.ReasonExpired:
		return LostExpired
	case wire.ReasonForced:
		return LostForced
	case wire.ReasonSuperseded:
		return LostSuperseded
	}
	return LostDenied
}
