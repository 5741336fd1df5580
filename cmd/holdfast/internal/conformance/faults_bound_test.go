//go:build faults

package conformance

import "holdfast/wire"

// boundFaults are about bound locks.
var boundFaults = map[string]fault{
	"ignores the stated grace": {
		breaks: []string{"10 a bound lock is lost", "10 pongs on another", "10 pongs after M", "10 a bound grant"},
		also:   []string{"10 a bound lock outlives", "10 a bound lock leaves"},
		reply:  misreadsWelcome(func(w *wire.Reply) { w.GraceMS = 5000 }),
	},
	"takes an open socket for proof": {
		breaks: []string{"10 a bound lock outlives", "10 a bound lock leaves", "10 a bound lock is lost", "10 pongs on another", "10 a bound grant"},
		request: func(p *proxy, r *wire.Request) bool {
			if r.Op == wire.OpPing {
				p.inject(&wire.Reply{Op: wire.OpPing, ID: r.ID, Status: wire.StatusPong})
			}
			return r.Op != wire.OpPing
		},
	},
	"never reattaches": {
		breaks:  []string{"10 a bound lock leaves"},
		request: func(p *proxy, r *wire.Request) bool { return r.Flags&wire.FlagTry == 0 },
	},
	"takes any pong for proof": {
		breaks: []string{"10 pongs on another"},
		also:   []string{"10 a bound lock leaves"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Op != wire.OpPing {
				return true
			}
			for _, each := range p.s.proxies {
				for id, sent := range each.sent {
					if sent.Op == wire.OpPing {
						delete(each.sent, id)
						each.inject(&wire.Reply{Op: wire.OpPing, ID: id, Status: wire.StatusPong})
					}
				}
			}
			return false
		},
	},
	"trusts pongs after M": {
		breaks: []string{"10 pongs after M"},
		reply:  func(p *proxy, r *wire.Reply) bool { return r.Op != wire.OpMoved },
	},
	"confirms a late grant to itself": {
		breaks: []string{"10 a bound grant"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status == wire.StatusGranted {
				p.s.count = int(r.Token)
			}
			return true
		},
		request: func(p *proxy, r *wire.Request) bool {
			if r.Flags != wire.FlagBound|wire.FlagRetry {
				return true
			}
			p.inject(&wire.Reply{Op: r.Op, ID: r.ID, Key: r.Key, Status: wire.StatusGranted, Token: uint64(p.s.count), LeaseMS: r.LeaseMS})
			return false
		},
	},
}
