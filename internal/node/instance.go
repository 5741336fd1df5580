package node

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"holdfast/internal/replica"
)

// Instances returns the random ID of this process, and then those of its peers.
// Unlike node names, they tell two clusters apart.
func (n *Node) Instances() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	ids := []string{n.instance}
	for _, p := range n.peers {
		if p.instance != "" {
			ids = append(ids, p.instance)
		}
	}
	return ids
}

// instanceID derives the published ID of a process from its incarnation. It hashes the value,
// because the incarnation also seeds the Raft engine.
func instanceID(i replica.Incarnation) string {
	sum := sha256.Sum256(fmt.Append(nil, i))
	return hex.EncodeToString(sum[:8])
}

// publishedClusterID derives the ID that clients see from the engine's, or returns "" if that is 0.
// It hashes the value, which is an incarnation or part of the Raft log's record marker.
func publishedClusterID(id uint64) string {
	if id == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, "cluster ", id))
	return hex.EncodeToString(sum[:8])
}
