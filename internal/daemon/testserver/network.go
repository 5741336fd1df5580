package testserver

import (
	"net"
	"sync"
)

// network can cut a node off from its clients. The ports stay open meanwhile, so that a parallel
// test cannot take them.
type network struct {
	nativeAddr string // set before the node starts

	mu    sync.Mutex // guards what follows
	down  bool
	conns map[*conn]struct{}
}

func (n *network) listen(addr string) (net.Listener, error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	if n.nativeAddr == "" { // the daemon opens that port first
		n.nativeAddr = ln.Addr().String()
	}
	return listener{ln, n}, nil
}

func (n *network) setDown(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = down
	if down {
		for c := range n.conns {
			c.Conn.Close()
		}
	}
}

// admit returns nil during an outage.
func (n *network) admit(nc net.Conn) *conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil
	}
	c := &conn{nc, n}
	n.conns[c] = struct{}{}
	return c
}

type listener struct {
	net.Listener
	network *network
}

func (l listener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := l.network.admit(nc)
		if c != nil {
			return c, nil
		}
		nc.Close()
	}
}

type conn struct {
	net.Conn
	network *network
}

func (c *conn) Close() error {
	c.network.mu.Lock()
	delete(c.network.conns, c)
	c.network.mu.Unlock()
	return c.Conn.Close()
}
