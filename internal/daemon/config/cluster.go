package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxAdvertisedAddrs is how many HTTP addresses a node can advertise to its peers.
const maxAdvertisedAddrs = 8

// selfPeer returns this node's entry in HOLDFAST_PEERS, and whether it has one.
func (c *Config) selfPeer() (peer, bool) {
	if i := c.Peers.rank(c.Node); i >= 0 {
		return c.Peers[i], true
	}
	return peer{}, false
}

// deriveAdvertised defaults the advertised addresses to this node's entry in HOLDFAST_PEERS, which
// other machines are known to reach.
func (s *Settings) deriveAdvertised() {
	self, listed := s.selfPeer()
	if !listed {
		return
	}
	if len(s.AdvertiseHTTP) == 0 {
		s.AdvertiseHTTP = []advertisedURL{self.url}
	}
	if _, port := splitAddr(s.NativeAddr); s.AdvertiseNative == "" && port != 0 {
		s.AdvertiseNative = self.addrWithPort(port)
	}
}

// checkCluster reports inconsistent cluster settings.
func (s *Settings) checkCluster() {
	if s.Valid("HOLDFAST_HEARTBEAT", "HOLDFAST_SUSPICION") && s.Heartbeat >= s.Suspicion {
		s.addProblem("HOLDFAST_HEARTBEAT", "%s is not less than HOLDFAST_SUSPICION (%s)", s.Heartbeat, s.Suspicion)
	}
	if s.Valid("HOLDFAST_START_GRACE", "HOLDFAST_SUSPICION") && s.StartGrace <= s.Suspicion {
		s.addProblem("HOLDFAST_START_GRACE", "%s is not longer than HOLDFAST_SUSPICION (%s)", s.StartGrace, s.Suspicion)
	}
	if !s.Valid("HOLDFAST_PEERS") {
		return
	}
	s.checkClusterSecret()
	if len(s.Peers) == 0 {
		return
	}
	if _, listed := s.selfPeer(); s.Valid("HOLDFAST_NODE") && s.Node != "" && !listed {
		s.addProblem("HOLDFAST_NODE", "%q is not in HOLDFAST_PEERS, which has %s: set it to this node's name in that list",
			string(s.Node), strings.Join(s.Peers.names(), ", "))
		return
	}
	s.checkOwnPort()
	s.checkPeersCanConnect()
	s.checkAdvertised()
}

// checkPeersCanConnect refuses a node that listens on loopback by default while a peer is on another
// host. Such nodes never link, and in priority mode each becomes active.
func (s *Settings) checkPeersCanConnect() {
	if !s.defaultsToLoopback("HOLDFAST_HTTP_ADDR") {
		return
	}
	remote := slices.IndexFunc(s.Peers, func(p peer) bool { return p.name != s.Node && !p.isOnLoopback() })
	if remote < 0 {
		return
	}
	_, httpPort := splitAddr(s.HTTPAddr)
	advice := fmt.Sprintf("set HOLDFAST_HTTP_ADDR=:%d", httpPort)
	if _, port := splitAddr(s.NativeAddr); s.defaultsToLoopback("HOLDFAST_NATIVE_ADDR") {
		advice += fmt.Sprintf(" and HOLDFAST_NATIVE_ADDR=:%d", port)
	}
	s.refuseAtStart("HOLDFAST_HTTP_ADDR", "names no host, so the node would listen on loopback, where the peer %s cannot reach it: "+
		"%s to listen on every interface, or write %s if a proxy on this host passes the peers on", s.Peers[remote], advice, s.HTTPAddr)
}

// defaultsToLoopback reports whether a listen address is loopback only because it is unset or a bare port.
func (s *Settings) defaultsToLoopback(name string) bool {
	st := s.lookup(name)
	host, _ := splitAddr(st.value.String())
	return s.Valid(name) && host == "127.0.0.1" && !strings.Contains(st.rawText, host)
}

// checkOwnPort refuses the native port in this node's entry. Any other port may be mapped to the HTTP port.
func (s *Settings) checkOwnPort() {
	self, listed := s.selfPeer()
	if !listed || !s.Valid("HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR") {
		return
	}
	_, native := splitAddr(s.NativeAddr)
	_, http := splitAddr(s.HTTPAddr)
	if native != http && self.url.parsed().Port() == strconv.Itoa(native) {
		s.addProblem("HOLDFAST_PEERS", "has %s, which is this node's native port: list the HTTP ports (here %d)", self, http)
	}
}

// checkClusterSecret requires a secret if there are peers, and forbids one otherwise: a node that
// has lost its peer list would serve as a standalone node beside its cluster.
func (s *Settings) checkClusterSecret() {
	switch {
	case !s.Valid("HOLDFAST_CLUSTER_SECRET"):
	case len(s.Peers) > 0 && len(s.ClusterSecret) == 0:
		s.addProblem("HOLDFAST_CLUSTER_SECRET", "is required with HOLDFAST_PEERS: give every node the same secret of at least 12 characters")
	case len(s.Peers) == 0 && len(s.ClusterSecret) > 0:
		s.addProblem("HOLDFAST_CLUSTER_SECRET", "is set, but HOLDFAST_PEERS is not: list the nodes there, or unset the secret for a standalone node")
	}
}

// checkAdvertised reports advertised addresses that clients on other machines cannot reach.
func (s *Settings) checkAdvertised() {
	if s.Valid("HOLDFAST_ADVERTISE_HTTP") {
		s.checkAdvertisedHTTP()
	}
	if !s.Valid("HOLDFAST_ADVERTISE_NATIVE", "HOLDFAST_NATIVE_ADDR", "HOLDFAST_NODE") { // the default depends on the latter two
		return
	}
	host, _ := splitAddr(s.AdvertiseNative)
	switch {
	case s.AdvertiseNative == "":
		s.addProblem("HOLDFAST_ADVERTISE_NATIVE", "is required when HOLDFAST_NATIVE_ADDR (%s) has port 0 and HOLDFAST_PEERS is set", s.NativeAddr)
	case isLoopbackHost(host) && !s.Peers.allLoopback():
		s.addProblem("HOLDFAST_ADVERTISE_NATIVE", "%s is reachable only from this machine: use an address that all clients can reach", s.AdvertiseNative)
	}
}

func (s *Settings) checkAdvertisedHTTP() {
	if n := len(s.AdvertiseHTTP); n > maxAdvertisedAddrs {
		s.addProblem("HOLDFAST_ADVERTISE_HTTP", "has %d addresses; a cluster node can advertise at most %d", n, maxAdvertisedAddrs)
	}
	if s.Peers.allLoopback() {
		return
	}
	for _, u := range s.AdvertiseHTTP {
		if !isLoopbackHost(u.parsed().Hostname()) {
			return
		}
	}
	s.addProblem("HOLDFAST_ADVERTISE_HTTP", "%s is reachable only from this machine: add an address that all clients can reach",
		strings.Join(toStrings(s.AdvertiseHTTP), ","))
}

// RemoteEntry returns this node's entry in HOLDFAST_PEERS, and whether it has one that is not a loopback address.
func (c *Config) RemoteEntry() (string, bool) {
	self, listed := c.selfPeer()
	return self.String(), listed && !isLoopbackHost(self.host())
}
