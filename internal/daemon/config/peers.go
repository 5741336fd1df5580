package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"holdfast/internal/base/parse"
	"holdfast/internal/replica"
)

// peer is an entry of HOLDFAST_PEERS: a node's name and the URL of its HTTP port.
type peer struct {
	name nodeName
	url  advertisedURL
}

func (p peer) String() string { return string(p.name) + "=" + string(p.url) }

// host returns the host of the peer's URL, without the brackets of an IPv6 address.
func (p peer) host() string { return p.url.parsed().Hostname() }

// isOnLoopback reports whether the peer's host is loopback, or a name that resolves to it.
func (p peer) isOnLoopback() bool {
	return isLoopbackHost(p.host()) || resolvesToLoopback(string(p.addrWithPort(0)))
}

// peerList lists all nodes of the cluster in priority order.
type peerList []peer

func (l *peerList) Decode(text string) error {
	entries, err := parse.Peers(text, "")
	switch {
	case err != nil:
		return err
	case len(entries) == 0:
		return errors.New("has no entries")
	case len(entries) > replica.MaxNodes:
		return fmt.Errorf("has %d entries", len(entries))
	}
	peers := make(peerList, len(entries))
	for i, entry := range entries {
		err := peers[i].url.Decode(entry.URL())
		if peers[i].name.Decode(entry.Name) != nil {
			err = errors.New("has an invalid node name")
		}
		if err != nil {
			return fmt.Errorf("has %q, which %w", entry.Name+"="+entry.URL(), err)
		}
		if err := peers[:i].checkDuplicate(peers[i]); err != nil {
			return err
		}
	}
	*l = peers
	return nil
}

// checkDuplicate returns an error if p has the name or the address of a peer in l.
func (l peerList) checkDuplicate(p peer) error {
	for _, other := range l {
		switch {
		case other.name == p.name:
			return fmt.Errorf("names %s twice", p.name)
		case strings.EqualFold(other.url.parsed().Host, p.url.parsed().Host):
			return fmt.Errorf("gives %s and %s the same address", other.name, p.name)
		}
	}
	return nil
}

// rank returns the index of the named node, or -1 if it is not in the list.
func (l peerList) rank(name nodeName) int {
	return slices.IndexFunc(l, func(p peer) bool { return p.name == name })
}

func (l peerList) names() []string {
	names := make([]string, len(l))
	for i, p := range l {
		names[i] = string(p.name)
	}
	return names
}

// allLoopback reports whether all nodes have loopback addresses, as in a local trial. Only then can
// loopback addresses be advertised.
func (l peerList) allLoopback() bool {
	return !slices.ContainsFunc(l, func(p peer) bool { return !isLoopbackHost(p.host()) })
}

// addrWithPort returns the peer's host joined with port.
func (p peer) addrWithPort(port int) advertisedAddr {
	return advertisedAddr(net.JoinHostPort(p.host(), fmt.Sprint(port)))
}
