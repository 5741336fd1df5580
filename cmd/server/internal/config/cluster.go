package config

import (
	"strconv"
	"strings"
)

// maxAdvertised is how many addresses a node can tell its peers.
const maxAdvertised = 8

// own is this node's entry in the peers list. Only where the node is one of several.
func (c *Config) own() (peer, bool) {
	if i := c.Peers.rank(c.Node); i >= 0 {
		return c.Peers[i], true
	}
	return peer{}, false
}

// deriveAdvertised fills in where clients of a cluster are sent: to where the others reach this node, for that is known
// to be no address of this machine alone.
func (s *Settings) deriveAdvertised() {
	own, listed := s.own()
	if !listed {
		return
	}
	if len(s.AdvertiseHTTP) == 0 {
		s.AdvertiseHTTP = []reachURL{own.url}
	}
	if _, port := splitAddr(s.NativeAddr); s.AdvertiseNative == "" && port != 0 {
		s.AdvertiseNative = own.onPort(port)
	}
}

// checkCluster reports what does not fit together in the settings of a cluster.
func (s *Settings) checkCluster() {
	if s.Valid("HOLDFAST_HEARTBEAT", "HOLDFAST_SUSPICION") && s.Heartbeat >= s.Suspicion {
		s.problem("HOLDFAST_HEARTBEAT", "%s is not less than HOLDFAST_SUSPICION (%s)", s.Heartbeat, s.Suspicion)
	}
	if s.Valid("HOLDFAST_START_GRACE", "HOLDFAST_SUSPICION") && s.StartGrace <= s.Suspicion {
		s.problem("HOLDFAST_START_GRACE", "%s is not longer than HOLDFAST_SUSPICION (%s)", s.StartGrace, s.Suspicion)
	}
	if !s.Valid("HOLDFAST_PEERS") {
		return
	}
	s.checkSecret()
	if len(s.Peers) == 0 {
		return
	}
	if _, listed := s.own(); s.Valid("HOLDFAST_NODE") && s.Node != "" && !listed {
		s.problem("HOLDFAST_NODE", "%q is not in HOLDFAST_PEERS, which has %s: set it to this node's name in that list",
			string(s.Node), strings.Join(s.Peers.names(), ", "))
		return
	}
	s.checkOwnPort()
	s.checkAdvertised()
}

// checkOwnPort refuses the native port in this node's entry. Any other port may be mapped to the HTTP port.
func (s *Settings) checkOwnPort() {
	own, listed := s.own()
	if !listed || !s.Valid("HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR") {
		return
	}
	_, native := splitAddr(s.NativeAddr)
	_, http := splitAddr(s.HTTPAddr)
	if native != http && own.url.parsed().Port() == strconv.Itoa(native) {
		s.problem("HOLDFAST_PEERS", "has %s, which is this node's native port: list the HTTP ports (here %d)", own, http)
	}
}

// checkSecret wants a secret with peers and none without: a node that has lost its list would serve beside the others as
// if it were alone.
func (s *Settings) checkSecret() {
	switch {
	case !s.Valid("HOLDFAST_CLUSTER_SECRET"):
	case len(s.Peers) > 0 && len(s.ClusterSecret) == 0:
		s.problem("HOLDFAST_CLUSTER_SECRET", "is required with HOLDFAST_PEERS: give every node the same secret of at least 12 characters")
	case len(s.Peers) == 0 && len(s.ClusterSecret) > 0:
		s.problem("HOLDFAST_CLUSTER_SECRET", "is set, but HOLDFAST_PEERS is not: list the nodes there, or unset the secret for a standalone node")
	}
}

// checkAdvertised reports addresses that lead a client of another machine nowhere.
func (s *Settings) checkAdvertised() {
	if s.Valid("HOLDFAST_ADVERTISE_HTTP") {
		s.checkAdvertisedHTTP()
	}
	if !s.Valid("HOLDFAST_ADVERTISE_NATIVE", "HOLDFAST_NATIVE_ADDR", "HOLDFAST_NODE") { // the node's entry is the default
		return
	}
	host, _ := splitAddr(s.AdvertiseNative)
	switch {
	case s.AdvertiseNative == "":
		s.problem("HOLDFAST_ADVERTISE_NATIVE", "is required when HOLDFAST_NATIVE_ADDR (%s) has port 0 and HOLDFAST_PEERS is set", s.NativeAddr)
	case isLoopbackHost(host) && !s.Peers.onLoopback():
		s.problem("HOLDFAST_ADVERTISE_NATIVE", "%s is reachable only from this machine: use an address that all clients can reach", s.AdvertiseNative)
	}
}

func (s *Settings) checkAdvertisedHTTP() {
	if n := len(s.AdvertiseHTTP); n > maxAdvertised {
		s.problem("HOLDFAST_ADVERTISE_HTTP", "has %d addresses; a cluster node can advertise at most %d", n, maxAdvertised)
	}
	if s.Peers.onLoopback() {
		return
	}
	for _, u := range s.AdvertiseHTTP {
		if !isLoopbackHost(u.parsed().Hostname()) {
			return
		}
	}
	s.problem("HOLDFAST_ADVERTISE_HTTP", "%s is reachable only from this machine: add an address that all clients can reach",
		strings.Join(texts(s.AdvertiseHTTP), ","))
}

// RemoteEntry returns this node's entry in HOLDFAST_PEERS, and whether it has one that is not a loopback address.
func (c *Config) RemoteEntry() (string, bool) {
	own, listed := c.own()
	return own.String(), listed && !isLoopbackHost(own.host())
}
