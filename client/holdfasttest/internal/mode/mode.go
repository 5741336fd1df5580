// Package mode lets rafttest start a holdfasttest server in Raft mode, without
// holdfasttest importing the Raft library.
package mode

import (
	"testing"

	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// Raft adjusts the configuration of a node that starts. deliver queues an input
// for that node and may be called under its mutex.
type Raft func(cfg *node.Config, deliver func(replica.Input))

// Start is set by holdfasttest. It returns a *holdfasttest.Server.
var Start func(t testing.TB, nodes int, raft Raft) (any, error)
