package client

import (
	"slices"

	"holdfast/internal/clientside/outage"
	"holdfast/wire"
)

// Nodes that were never clustered each grant the same key. So a client with several addresses uses a
// node without peers only if all of them lead to that process. An address that has not responded may
// lead to another one.

// checkStandalone records where n's address has led, and returns an error if its node must not be used.
func (n *conn) checkStandalone() error {
	c := n.c
	addr, instance := n.endpoint.addr, n.welcome.instance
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
		err = outage.NoPeers(n.welcome.node, e.addr)
		if changed && e.conn == nil { // the node may have restarted
			e.dialNow()
		}
	}
	return err
}
