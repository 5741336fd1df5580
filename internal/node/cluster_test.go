package node_test

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/node"
)

// Clients tell two clusters with the same node names apart by these instance IDs.
func TestNodeListNamesThePeersProcessOnceLinked(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var nodes [2]*node.Node
		var links [2]*fakeLink
		nodes[0], links[0] = startMember(t, 0, nil)
		time.Sleep(10 * time.Second)
		if list := nodes[0].NodeList(); list.Cluster == "" || list.Peers != "n2" {
			t.Errorf("before a link: %+v", list)
		}
		nodes[1], links[1] = startMember(t, 1, nil)
		connectPair(t, nodes, links)
		list := nodes[0].NodeList()
		instance := list.Addrs[strings.LastIndexByte(list.Addrs, '#'):]
		if list.Peers != "n2"+instance {
			t.Errorf("after a link: %+v", list)
		}
	})
}
