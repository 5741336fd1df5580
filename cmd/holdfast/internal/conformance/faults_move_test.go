//go:build faults

package conformance

import (
	"context"
	"net"
	"time"

	"holdfast/client"
	"holdfast/wire"
)

// moveFaults are about redirects.
var moveFaults = map[string]fault{
	"ignores M": {
		breaks: []string{"4 M: the acquire", "4 the active is remembered", "4 a release and an extension", "4 an M that is pushed", "4 of two addresses"},
		also:   []string{"4 an M that names", "4 an M without", "4 redirects", "4 follow configured"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Op == wire.OpMoved {
				return false
			}
			if r.Status == wire.StatusMoved {
				fail(r, wire.CodeUnavailable)
			}
			return true
		},
	},
	"is deaf to the push that the active moves": {
		breaks: []string{"4 an M that is pushed"},
		reply:  func(p *proxy, r *wire.Reply) bool { return r.Op != wire.OpMoved },
	},
	"follows M for acquires only": {
		breaks: []string{"4 a release and an extension"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status == wire.StatusMoved && r.Op != isAcquire {
				fail(r, wire.CodeInternal)
			}
			return true
		},
	},
	"loops on M": {
		breaks: []string{"4 redirects in a circle", "4 an M without address", "4 an M that names its own"}, also: []string{"4 an M that names"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status != wire.StatusMoved || r.Op == wire.OpMoved {
				return true
			}
			if p.s.count++; p.s.count < 3 {
				return true
			}
			again := p.sent[r.ID].Request
			time.AfterFunc(time.Millisecond, func() { p.forward(&again) })
			return false
		},
	},
	"forgets the active": {
		breaks: []string{"4 the active is remembered"}, also: []string{"4 an M that is pushed", "4 of two", "4 M:", "4 a release", "4 redirects", "4 unavailable", "4 an M without", "4 an M that names"},
		request: func(p *proxy, r *wire.Request) bool {
			if p.s.count > 1 && r.Op == isAcquire {
				for _, o := range p.s.proxies {
					if o.node == "n1" && o != p {
						o.forward(r)
					}
				}
			}
			return true
		},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Op == isAcquire {
				p.s.count++
			}
			return true
		},
	},
	"gives up at an address that can't be dialled": {
		breaks: []string{"4 an M that names an address", "4 an M that names no good", "4 an M that names a node behind"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status != wire.StatusMoved || len(r.Addr) == 0 {
				return true
			}
			nc, err := net.Dial("tcp", string(r.Addr))
			if err != nil {
				fail(r, wire.CodeInternal)
				return true
			}
			nc.Close()
			return true
		},
		also: []string{"4 of two", "4 follow configured"},
	},
	"lets a node that was down wait for its next retry": {
		breaks: []string{"4 an M that names a configured"}, also: []string{"4 an M that names no good", "4 an M that names an address"},
		dial: func(s *saboteur, ctx context.Context, addr string) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			again := s.seen[addr] && len(s.addrs) > 1
			s.seen[addr] = true
			if again {
				return errSabotaged
			}
			return nil
		},
	},
	"never dials an address that it is connected to": {
		breaks: []string{"4 an M that names a node behind"},
		dial: func(s *saboteur, _ context.Context, addr string) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.addrs) == 1 && addr == s.addrs[0] && len(s.proxies) >= 2 {
				return errSabotaged
			}
			return nil
		},
	},
	"gives up at an M without address": {
		breaks: []string{"4 an M without address"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status == wire.StatusMoved && len(r.Addr) == 0 {
				fail(r, wire.CodeInternal)
			}
			return true
		},
	},
	"does not know nodes by name": {
		breaks: []string{"4 of two addresses"}, also: []string{"4 an M that names a node behind"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Status == wire.StatusMoved {
				r.Node = nil
			}
			return true
		},
	},
	"follows everybody": {
		breaks:  []string{"4 follow configured"},
		options: []client.Option{client.WithFollow(client.FollowAny)},
	},
	"gives up when a node is unavailable": {
		breaks: []string{"4 unavailable", "6 a release is retried every"},
		reply: func(p *proxy, r *wire.Reply) bool {
			if r.Code == wire.CodeUnavailable {
				r.Code = wire.CodeInternal
			}
			return true
		},
	},
}
