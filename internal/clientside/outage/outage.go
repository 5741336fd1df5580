// Package outage lets the CLI ask what a "no active node" error of package client says, without
// adding to that package's API.
package outage

import (
	"errors"
	"fmt"
)

// ErrNodeReason is a target for errors.Is. It matches an error that quotes why a node does not serve.
var ErrNodeReason = errors.New("a node has said why it does not serve")

// ErrNoPeers is a target for errors.Is. It matches an error that quotes one of NoPeers.
var ErrNoPeers = errors.New("has no peers")

// NoPeers returns why a client with several addresses refuses a standalone node.
func NoPeers(node, otherAddr string) error {
	return fmt.Errorf("node %s %w, and the listed address %s is not known to lead to it: set HOLDFAST_PEERS on the nodes, or list only one address", node, ErrNoPeers, otherAddr)
}

// ErrTwoClusters is a target for errors.Is. It matches an error that says that the listed addresses
// lead to two clusters.
var ErrTwoClusters = errors.New("belong to two clusters")

// AdviceTwoClusters says what to do about ErrTwoClusters.
const AdviceTwoClusters = "list the addresses of one cluster only"

// ErrLookingUp is a target for errors.Is. It matches an error from while the first attempt at an address
// waits for its name lookup.
var ErrLookingUp = errors.New("the name server has not responded yet")
