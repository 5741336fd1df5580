package daemon

import (
	"net"
	"net/netip"
	"sync"

	"holdfast/internal/node"
)

// connLimiter limits the connections of both ports together. A node that runs out of file
// descriptors or memory fails every client, whereas refusing the next connection fails only that
// client.
type connLimiter struct {
	// Immutable after construction.
	maxTotal      int
	maxPerAddress int // 0 means unlimited

	mu            sync.Mutex // guards the fields below
	openTotal     int
	openByAddress map[netip.Addr]int // tracked only if maxPerAddress is set
}

func newConnLimiter(limit, perAddress int) *connLimiter {
	return &connLimiter{maxTotal: limit, maxPerAddress: perAddress, openByAddress: map[netip.Addr]int{}}
}

// admit counts a new connection from remote, or returns the limit that it would exceed. The caller
// must call release once, when the connection has closed.
func (l *connLimiter) admit(remote netip.Addr) (release func(), reached node.Limit) {
	remote = node.Network(remote)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.maxPerAddress > 0 && l.openByAddress[remote] >= l.maxPerAddress:
		return nil, node.LimitAddressConnections
	case l.openTotal >= l.maxTotal:
		return nil, node.LimitConnections
	}
	l.openTotal++
	if l.maxPerAddress > 0 {
		l.openByAddress[remote]++
	}
	return func() { l.release(remote) }, 0
}

func (l *connLimiter) release(remote netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.openTotal--
	if l.maxPerAddress == 0 {
		return
	}
	if l.openByAddress[remote]--; l.openByAddress[remote] == 0 {
		delete(l.openByAddress, remote) // otherwise the map would grow with every address ever seen
	}
}

// admitHTTP is admit for the HTTP port's listener.
func (l *connLimiter) admitHTTP(remote net.Addr) (release func(), reached node.Limit) {
	var addr netip.Addr
	if tcp, isTCP := remote.(*net.TCPAddr); isTCP {
		addr = tcp.AddrPort().Addr()
	}
	return l.admit(addr)
}
