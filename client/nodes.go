package client

import (
	"bytes"
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"

	"holdfast/internal/clientside/connenv"
	"holdfast/wire"
)

// maxNodes is the size of the largest cluster.
const maxNodes = 8

// clusterNode is a node as the cluster reports it. The list includes dead nodes, whose address
// another server may have taken; only the IDs distinguish the two.
type clusterNode struct {
	name, addr string
	instance   string // identifies the process
	cluster    string // identifies its cluster; empty if the reporting node stated none
}

// matches reports whether welcome comes from the reported process, or from another of its cluster.
func (node *clusterNode) matches(welcome *wire.Reply) bool {
	sameCluster := node.cluster != "" && node.cluster == string(welcome.Cluster)
	return sameCluster || bytes.HasSuffix(welcome.HTTP, []byte("#"+node.instance))
}

// check returns an error unless welcome matches node. The error names both cluster IDs if there are
// two, and is otherwise the given text.
func (node *clusterNode) check(welcome *wire.Reply, text string) error {
	if node.matches(welcome) {
		return nil
	}
	return cmp.Or(compareClusterIDs(string(welcome.Cluster), node.cluster), errors.New(text))
}

// instanceID returns the ID at the end of a welcome's HTTP field, or "" if there is none.
func instanceID(welcome *wire.Reply) string {
	if i := bytes.LastIndexByte(welcome.HTTP, '#'); i >= 0 {
		return string(welcome.HTTP[i+1:])
	}
	return ""
}

// setNodes stores the node list from a push on n. It skips malformed entries.
func (c *Client) setNodes(n *conn, list, cluster string) {
	var nodes []clusterNode
	for entry := range strings.FieldsSeq(list) {
		name, rest, _ := strings.Cut(entry, "=")
		addr, instance, _ := strings.Cut(rest, "#")
		if name != "" && instance != "" && isDialable(addr) && len(nodes) < maxNodes {
			nodes = append(nodes, clusterNode{name, addr, instance, cluster})
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodeSearch.nodes = nodes
	if err := c.checkOneClusterLocked(n.identity()); err != nil && !n.endpoint.discovered { // it had no ID at first
		n.close(err)
	}
	c.noteOwnPortLocked(n)
	c.updateUsableLocked()
}

// maxAddrBytes is the longest host name with a port.
const maxAddrBytes = 253 + 6

func isDialable(addr string) bool {
	_, _, err := net.SplitHostPort(addr)
	return err == nil && len(addr) <= maxAddrBytes
}

// mayDialLocked reports whether to dial an address that a node has named, given that its node is not
// connected. An earlier connection to a discovered address does not prevent that, because it may
// have been relayed to another node.
func (c *Client) mayDialLocked(addr string) bool {
	return c.cfg.follow != FollowConfigured && !c.isBehindTunnelLocked(addr) && !slices.ContainsFunc(c.endpoints, func(e *endpoint) bool {
		return e.addr == addr && (!e.discovered || e.conn == nil)
	})
}

// noteOwnPortLocked records whether n's address has a port that its node listens on or advertises. If a
// standby relays n, the welcome is another node's.
func (c *Client) noteOwnPortLocked(n *conn) {
	w, port := &n.welcome, portOf(n.endpoint.addr)
	advertised := slices.ContainsFunc(c.nodeSearch.nodes, func(node clusterNode) bool {
		return portOf(node.addr) == port && (node.name == w.node || w.tunnelled)
	})
	if !n.endpoint.discovered && (advertised || portOf(w.listener) == port) {
		c.reachedOwnPort = true
	}
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// isBehindTunnelLocked reports whether FollowUnlessTunnelled forbids an address that a node has named.
func (c *Client) isBehindTunnelLocked(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return c.cfg.follow == FollowUnlessTunnelled && !c.reachedOwnPort && connenv.IsLoopback(host)
}

// isOneNodeLocked reports whether the node last seen at e, and no other, advertises e's address.
// That rules out a load balancer and a standby that relays.
func (c *Client) isOneNodeLocked(e *endpoint) bool {
	var advertisers []string
	for _, node := range c.nodeSearch.nodes {
		if node.addr == e.addr {
			advertisers = append(advertisers, node.name)
		}
	}
	return slices.Equal(advertisers, []string{e.node})
}

// hasUnreachedNodesLocked reports whether the cluster has nodes that no known address leads to. A
// configured address that has never answered is assumed to lead to one of them.
func (c *Client) hasUnreachedNodesLocked() bool {
	missing := 0
	for _, node := range c.nodeSearch.nodes {
		if !slices.ContainsFunc(c.endpoints, func(e *endpoint) bool { return e.node == node.name }) {
			missing++
		}
	}
	for _, e := range c.endpoints[:c.numConfigured] {
		if e.node == "" {
			missing--
		}
	}
	return missing > 0
}
