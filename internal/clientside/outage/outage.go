// Package outage lets the CLI ask what a "no active node" error of package client says, without
// adding to that package's API.
package outage

import "errors"

// ErrNodeReason is a target for errors.Is. It matches an error that quotes why a node does not serve.
var ErrNodeReason = errors.New("a node has said why it does not serve")
