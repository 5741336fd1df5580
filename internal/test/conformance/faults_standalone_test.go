//go:build faults

package main

import (
	"context"
	"slices"

	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

const unreachableAddr = "unreachable.invalid:7620"

// standaloneFaults are client faults in telling a cluster from separate nodes.
var standaloneFaults = map[string]fault{
	"takes any list for a cluster": {
		mustFail: []string{"21 two listed nodes", "21 a node without peers is not used", "21 two listed clusters", "21 a second listed cluster stops", "21 a second listed cluster is used", "21 a second listed cluster that"},
		onReply:  alterWelcome(func(welcome *wire.Reply) { welcome.Cluster = []byte(listedCluster) }),
	},
	"compares only the cluster IDs": {
		mustFail: []string{"21 cluster IDs may differ between peers that were never", "21 cluster IDs may differ between peers that were linked"},
		onReply:  alterWelcome(func(welcome *wire.Reply) { welcome.Peers = nil }),
	},
	"waits for every listed address": {
		mustFail: []string{"21 a silent listed address"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			isSilent := func(other *proxy) bool { return other.nodeName == "" && !other.closed }
			return r.Op != opAcquire || !slices.ContainsFunc(p.injector.proxies, isSilent)
		},
	},
	"refuses every node without peers": {
		mustFail: []string{"21 a node without peers is used if", "21 a node without peers is used at"},
		onCommand: func(_ *faultInjector, c *lines.Command) bool {
			if c.Op == lines.OpNew {
				c.Addrs = append(c.Addrs, unreachableAddr)
			}
			return true
		},
		onDial: func(_ *faultInjector, _ context.Context, addr string) error {
			if addr == unreachableAddr {
				return errInjected
			}
			return nil
		},
	},
}
