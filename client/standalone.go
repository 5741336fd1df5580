package client

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/wire"
)

// Nodes that were never clustered each grant the same key. So a client with several addresses uses a
// node without peers only if all of them lead to that process. An address that has not responded may
// lead to another one.

var errNoPeers = errors.New("has no peers")

// checkStandalone records where n's address has led, and returns an error if its node must not be used.
func (n *conn) checkStandalone() error {
	c, addr, instance := n.c, n.endpoint.addr, n.welcome.instance
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := slices.Contains(c.cfg.addrs, addr) && c.listedInstances[addr] != instance
	if changed {
		c.listedInstances[addr] = instance
	}
	isStandalone := n.welcome.role == wire.RoleActive && n.cluster.get() == ""
	if !isStandalone || len(c.cfg.addrs) == 1 {
		return nil
	}
	var err error
	for _, e := range c.endpoints[:c.numConfigured] {
		if e.addr == addr || (instance != "" && c.listedInstances[e.addr] == instance) {
			continue
		}
		err = fmt.Errorf("node %s %w, and the listed address %s is not known to lead to it: set HOLDFAST_PEERS on the nodes, or list only one address", n.welcome.node, errNoPeers, e.addr)
		if changed && e.conn == nil { // the node may have restarted
			e.dialNow()
		}
	}
	return err
}
