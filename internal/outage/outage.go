// Package outage lets the CLI ask what a "no active node" error of package client says, without
// adding to that package's API.
package outage

import "errors"

// Targets for errors.Is.
var (
	// ErrNodeReason matches an error that quotes why a node does not serve.
	ErrNodeReason = errors.New("a node has said why it does not serve")

	// ErrDeadRedirect matches an error that names a redirect whose target could not be used.
	ErrDeadRedirect = errors.New("a redirect has led nowhere")
)
