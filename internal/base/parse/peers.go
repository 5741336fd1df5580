package parse

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Peer is an entry of HOLDFAST_PEERS.
type Peer struct {
	Name, Scheme string
	Host         string // an IPv6 address has no brackets
	Port         string
}

// URL returns the address of the node's HTTP port, which is only HOST:PORT if there is no scheme.
func (p Peer) URL() string {
	return strings.TrimPrefix((&url.URL{Scheme: p.Scheme, Host: net.JoinHostPort(p.Host, p.Port)}).String(), "//")
}

var spacedEqualsPattern = regexp.MustCompile(`[ \t]*=[ \t]*`)

// Entries is List for items that may be NAME = VALUE.
func Entries(text string) []string { return List(spacedEqualsPattern.ReplaceAllString(text, "=")) }

// Peers reads HOLDFAST_PEERS. A missing port far more often means Holdfast's default than 80.
func Peers(text, defaultScheme string) (peers []Peer, err error) {
	if strings.Contains(text, "@") {
		return nil, ErrLogin
	}
	for _, entry := range Entries(text) {
		name, address, found := strings.Cut(entry, "=")
		base, err := URL(address, "http")
		if !found {
			err = errors.New("is not NAME=ADDRESS")
		}
		if err != nil {
			return nil, fmt.Errorf("has %q, which %w", entry, err)
		}
		u, _ := url.Parse(base) // URL has built it
		if !strings.Contains(address, "://") {
			u.Scheme = defaultScheme
		}
		peers = append(peers, Peer{name, u.Scheme, u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(HTTPPort))})
	}
	return peers, nil
}
