package node

// UpgradeNeeded returns the message for a request that was refused with locks.UpgradeNeeded. It may
// be called with or without the node's mutex.
func (n *Node) UpgradeNeeded() string {
	return "value and resize need cluster version 1: upgrade every node"
}
