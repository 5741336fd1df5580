package client

import "holdfast/wire"

// push is something that the server said by itself.
type push struct {
	op         wire.Op
	token      uint64
	reason     wire.Reason
	waiters    uint32
	addr, node string
	nodes      string
}

// pushed acts on what a node said by itself. Pushes that this client does not
// know are ignored.
func (c *Client) pushed(n *conn, p *push) {
	switch p.op {
	case wire.OpLost:
		reason := lostReason(p.reason)
		for _, l := range c.scheduler.lost(p.token, reason) {
			if reason == LostExpired {
				l.expire()
			} else {
				l.lose(reason)
			}
		}
	case wire.OpContended:
		for _, l := range c.scheduler.contended(p.token, int(p.waiters)) {
			l.tell()
		}
	case wire.OpMoved:
		n.forgetLast()
		c.moved(n, p.addr, p.node)
	case wire.OpNodes:
		c.setNodes(p.nodes)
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
