package daemon

import (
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
	releaseAddress, reached := l.admitAddress(remote)
	if reached != 0 {
		return nil, reached
	}
	releaseTotal, reached := l.admitTotal()
	if reached != 0 {
		releaseAddress()
		return nil, reached
	}
	return func() { releaseAddress(); releaseTotal() }, 0
}

// admitTotal is admit for the limit on all connections only.
func (l *connLimiter) admitTotal() (release func(), reached node.Limit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.openTotal >= l.maxTotal {
		return nil, node.LimitConnections
	}
	l.openTotal++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.openTotal--
	}, 0
}

// admitAddress is admit for the limit per address only.
func (l *connLimiter) admitAddress(remote netip.Addr) (release func(), reached node.Limit) {
	if l.maxPerAddress == 0 {
		return func() {}, 0
	}
	remote = node.Network(remote)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.openByAddress[remote] >= l.maxPerAddress {
		return nil, node.LimitAddressConnections
	}
	l.openByAddress[remote]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.openByAddress[remote]--
		if l.openByAddress[remote] == 0 {
			delete(l.openByAddress, remote) // otherwise the map would grow with every address ever seen
		}
	}, 0
}
