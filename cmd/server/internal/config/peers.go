package config

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/parse"
	"holdfast/internal/replica"
)

// peer is a node of the cluster: its name, and where the others reach its HTTP port.
type peer struct {
	name nodeName
	url  reachURL
}

func (p peer) String() string { return string(p.name) + "=" + string(p.url) }

// host is the host of the peer's address, without the brackets of an IPv6 address.
func (p peer) host() string { return p.url.parsed().Hostname() }

// peerList is every node of the cluster by priority.
type peerList []peer

var spacedEquals = regexp.MustCompile(`[ \t]*=[ \t]*`)

func (l *peerList) Decode(text string) error {
	var peers list[peer]
	if err := peers.Decode(spacedEquals.ReplaceAllString(text, "=")); err != nil {
		return err
	}
	if len(peers) > replica.MaxNodes {
		return fmt.Errorf("has %d entries", len(peers))
	}
	for i, p := range peers {
		if err := peerList(peers[:i]).clash(p); err != nil {
			return err
		}
	}
	*l = peerList(peers)
	return nil
}

func (p *peer) Decode(text string) error {
	name, address, found := strings.Cut(text, "=")
	if !found {
		return errors.New("is not NAME=ADDRESS")
	}
	if p.name.Decode(name) != nil {
		return errors.New("has an invalid node name")
	}
	if err := p.url.Decode(address); err != nil {
		return err
	}
	if p.url.parsed().Port() == "" { // far more often left out than meant to be 80
		p.url = reachURL(fmt.Sprintf("%s:%d", strings.TrimSuffix(string(p.url), ":"), parse.HTTPPort))
	}
	return nil
}

// clash says whether p has the name or the address of another.
func (l peerList) clash(p peer) error {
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

// rank is the index of the node of that name; -1 if it is not in the list.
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

// onLoopback says whether all nodes are on one machine, as in a trial: then its own addresses lead to each of them.
func (l peerList) onLoopback() bool {
	return !slices.ContainsFunc(l, func(p peer) bool { return !isLoopbackHost(p.host()) })
}

// onPort is the host of a peer's address with another port.
func (p peer) onPort(port int) reachAddr {
	return reachAddr(net.JoinHostPort(p.host(), fmt.Sprint(port)))
}
