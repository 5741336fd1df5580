package client

import (
	"fmt"
	"slices"
	"sync/atomic"
)

// A redirect names an advertised address, which may lead to another cluster from where this client
// runs. A lock from there would exclude nobody, so the target must state the same cluster ID as the
// redirecting node. An ID can change, so each side counts with the latest that it has reported.

// clusterID is the latest cluster ID that a node has reported on one connection. It is allocated
// apart from the connection, which it may outlive. A nil one is empty.
type clusterID struct{ latest atomic.Value }

func (id *clusterID) get() string {
	if id == nil {
		return ""
	}
	s, _ := id.latest.Load().(string)
	return s
}

// otherClusterError reports that an address leads to another cluster than the one that named it.
type otherClusterError struct{ found, expected string }

func (e *otherClusterError) Error() string {
	return fmt.Sprintf("the node there belongs to another cluster: its cluster ID is %q, not %q", e.found, e.expected)
}

// compareClusterIDs returns an *otherClusterError if both IDs are known and differ.
func compareClusterIDs(found, expected string) error {
	if found == "" || expected == "" || found == expected {
		return nil
	}
	return &otherClusterError{found, expected}
}

// setRedirectorLocked records that a node with that ID has redirected to e, and closes e's connection
// if that leads to another cluster. Should the connection's ID only be out of date, the next one gets
// the current ID. A configured address is exempt, because the user vouches for it.
func (e *endpoint) setRedirectorLocked(id *clusterID) error {
	if slices.Contains(e.c.cfg.addrs, e.addr) {
		return nil
	}
	if id.get() != "" {
		e.redirector.Store(id)
	}
	if e.conn == nil {
		return nil
	}
	err := compareClusterIDs(e.conn.cluster.get(), id.get())
	if err != nil {
		e.conn.close(err)
	}
	return err
}

// setClusterID stores an ID that n's node reports, in its welcome or later. It fails if the first
// one shows that a redirect has led to another cluster. A later change is that of the cluster itself,
// which the redirecting node may not have reported yet.
func (n *conn) setClusterID(id string) error {
	if n.cluster.get() == "" {
		if err := compareClusterIDs(id, n.endpoint.redirector.Load().get()); err != nil {
			return err
		}
	}
	n.cluster.latest.Store(id)
	return nil
}
