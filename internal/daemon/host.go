package daemon

import (
	"context"
	"net"

	"holdfast/internal/node"
)

// Host is the machine that a daemon runs on. The zero value is the real one; tests in virtual time
// replace its network and its disk.
type Host struct {
	// Listen opens a TCP port. The listener's address must be a *net.TCPAddr.
	Listen func(addr string) (net.Listener, error)

	// Dial connects to the HTTP port of a peer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// OpenDataDir opens the data directory and returns its token high-water mark.
	OpenDataDir func(path string) (dir DataDir, mark uint64, err error)

	// AdjustNode may change the node's configuration before the node is created.
	AdjustNode func(*node.Config)
}
