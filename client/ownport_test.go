package client

import "testing"

// With "ssh -L 7620:localhost:7630", the tunnel to n2 has the port that n1 advertises.
func TestPortOfAnotherNodeIsATunnelUnlessRelayed(t *testing.T) {
	for _, isRelayed := range []bool{false, true} {
		c := &Client{}
		c.cfg.follow = FollowUnlessTunnelled
		c.nodeSearch.nodes = []clusterNode{{name: "n1", addr: "127.0.0.1:7620"}, {name: "n2", addr: "127.0.0.1:7630"}}
		c.noteOwnPortLocked(&conn{
			endpoint: &endpoint{addr: "localhost:7620"},
			welcome:  welcome{node: "n2", listener: "127.0.0.1:7630", tunnelled: isRelayed},
		})
		if got := c.isBehindTunnelLocked("127.0.0.1:7640"); got == isRelayed {
			t.Errorf("relayed: %v; behind a tunnel: %v", isRelayed, got)
		}
	}
}
