package node

import (
	"net/netip"

	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
)

// Limit is a bound that the edges enforce, beside those of the lock table. The
// zero value says that none is reached.
type Limit uint8

const (
	LimitConnections        Limit = iota + 1 // of all transports together
	LimitAddressConnections                  // those from one address
	LimitPending                             // acquires of one connection that are not answered
	LimitOutput                              // answers that a client does not read: it is cut
	LimitPipelined                           // connections that send HTTP requests before the last are answered, and wait
	LimitBuffers                             // what all connections together buffer: one of them is disconnected
	LimitViews                               // views that are computed at a time
	LimitPrefixes                            // different key prefixes that are watched
	NumLimits
)

// limits has the name of each, as events have it, and the setting that raises it.
var limits = [NumLimits]struct{ name, setting string }{
	LimitConnections:        {"limit-connections", "HOLDFAST_MAX_CONNECTIONS"},
	LimitAddressConnections: {"limit-connections-per-address", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS"},
	LimitPending:            {locks.LimitPending.String(), "HOLDFAST_MAX_PENDING"},
	LimitOutput:             {"limit-output", "HOLDFAST_OUTPUT_LIMIT"},
	LimitPipelined:          {"limit-pipelined", ""},
	LimitBuffers:            {"limit-buffers", "HOLDFAST_MAX_BUFFER_BYTES"},
	LimitViews:              {"limit-views", "HOLDFAST_MAX_BUFFER_BYTES"},
	LimitPrefixes:           {"limit-prefixes", ""},
}

func (l Limit) String() string { return limits[l].name }

// Setting is the setting that raises the limit; empty: none does.
func (l Limit) Setting() string { return limits[l].setting }

// NoteLimit tells of something that an edge has refused, or of a client that it
// has cut, for a limit. It may be called by any goroutine, under Node.mu too.
func (n *Node) NoteLimit(l Limit, remote string) {
	n.noted.limits[l].Add(1)
	n.feed.Add(n.clock.wall(n.clock.now()), feed.Notice{Type: feed.Limit, From: remote, Text: l.String()}, nil)
}

// Network is what counts as one address where something is bounded for each: of
// IPv6 the /64, as everybody who has one address there has all of them.
func Network(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		p, _ := a.Prefix(64) // 64 bits are within any
		return p.Addr()
	}
	return a
}

// MaxWaiters is the table's limit on waiters, for edges that keep something for each.
func (n *Node) MaxWaiters() int { return n.cfg.Table.MaxWaiters }
