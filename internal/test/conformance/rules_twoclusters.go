package main

import (
	"fmt"
	"time"

	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// twoClusterRules check that a client takes no lock through a list of addresses that leads to two
// clusters. Another client with the same list may be using the other one.
var twoClusterRules = []scenario{
	{21, "two listed clusters are not used", "their nodes have the same names; the second responds 50 ms later", func(b *testbed) {
		n := b.startTwoClusters()
		n[1].delayWelcomes(50 * time.Millisecond)
		b.expectListRefused(n)
	}},
	{21, "a second listed cluster stops acquires until it is gone, and held locks are kept", "also if the connection to the first drops, and the second responds sooner", func(b *testbed) {
		n := b.startTwoClusters()
		n[1].crash()
		b.startClient(lines.Options{ReconnectMS: 300}, n...)
		lock, token, _ := b.acquireAndGrant("held", longLease)
		b.mustSucceed(n[1].restart())
		b.waitUntil("a connection to n2", promptTimeout, func() bool { return len(n[1].acceptTimes()) > 0 })
		b.sleep(timingSlack)
		b.expectTryRefused()

		n[0].delayWelcomes(time.Second)
		for _, c := range n[0].openConns() {
			c.reset()
		}
		b.sleep(2 * time.Second)
		extend := b.startExtend(lock, longLease)
		r := b.expectRequest("an extension", promptTimeout, matchOpKey(wire.OpExtend, "held"))
		b.check(r.conn.node == n[0], "the extension goes to n1", "%v", r)
		r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: uint32(longLease.Milliseconds())})
		b.expectOK(extend)
		release := b.startRelease(lock)
		r = b.expectRelease("held", token)
		b.check(r.conn.node == n[0], "the release goes to n1", "%v", r)
		r.replyReleased()
		b.expectOK(release)

		n[1].crash()
		b.sleep(time.Second)
		b.acquireAndGrant("jobs", longLease, withWait(0))
	}},
	{21, "a second listed cluster is used once the first is gone", "", func(b *testbed) {
		n := b.startTwoClusters()
		n[1].crash()
		b.startClient(lines.Options{ReconnectMS: 300}, n...)
		b.acquireAndGrant("held", longLease)
		b.mustSucceed(n[1].restart())
		b.waitUntil("a connection to n2", promptTimeout, func() bool { return len(n[1].acceptTimes()) > 0 })
		b.sleep(timingSlack)
		b.expectTryRefused()

		n[0].crash()
		b.sleep(time.Second)
		b.acquireAndGrant("jobs", longLease, withWait(0))
	}},
	{21, "a second listed cluster that was still starting is noticed", "its ID comes in the push N", func(b *testbed) {
		n := b.startTwoClusters()
		n[1].setIDs(otherInstance, "")
		n[1].setRole(wire.RoleJoining, nil)
		b.connectClient(lines.Options{ReconnectMS: 300}, n...)
		n[1].setIDs(otherInstance, otherCluster)
		n[1].becomeActive()
		for _, c := range n[1].openConns() {
			b.needHelloOption(c, wire.OptionNodes, "NODES")
			c.push(wire.Reply{Op: wire.OpNodes, Nodes: fmt.Appendf(nil, "n2=%s#%s", n[1].addr, otherInstance), Cluster: []byte(otherCluster)})
		}
		b.sleep(time.Second)
		b.expectTryRefused()
	}},
	{21, "cluster IDs may differ between peers that were never linked", "", func(b *testbed) {
		b.expectUsedWithPeers("", "n1 n3")
	}},
	{21, "cluster IDs may differ between peers that were linked", "", func(b *testbed) {
		b.expectUsedWithPeers("n2#"+otherInstance, "n1#"+listedInstance)
	}},
	{21, "a silent listed address does not block a cluster", "the acquire is sent within 1 s", func(b *testbed) {
		n := b.startTwoClusters()
		n[1].freeze()
		b.startClient(defaultOptions, n...)
		id := b.startAcquire("jobs", withWait(0))
		b.waitUntil("a connection to n1", promptTimeout, func() bool { return len(n[0].openConns()) > 0 })
		r := b.expectRequest("an acquire", time.Second+timingSlack, matchOpKey(wire.OpAcquire, "jobs"))
		b.expectGranted(id, b.grant(r, longLease))
	}},
}

// startTwoClusters starts n1 and n2 as the active nodes of two clusters. Each has a peer with the
// other's name.
func (b *testbed) startTwoClusters() []*node {
	n := b.startNodes(2)
	n[1].becomeActive()
	n[0].becomeActive() // the last one serves probes
	n[0].setIDs(ownInstance, listedCluster)
	n[0].setPeers("n2#" + listedInstance)
	n[1].setIDs(otherInstance, otherCluster)
	n[1].setPeers("n1#" + listedInstance)
	return n
}

// expectTryRefused checks that a try fails without having been sent.
func (b *testbed) expectTryRefused() {
	b.expectError(b.startAcquire("jobs", withWait(0)), 7*time.Second, lines.ErrNoActive)
	b.expectNoRequest("no acquire", settleDelay, matchOpKey(wire.OpAcquire, "jobs"))
}

// expectUsedWithPeers checks that a client takes a lock from two nodes that state different cluster IDs
// and these peers.
func (b *testbed) expectUsedWithPeers(ofFirst, ofSecond string) {
	n := b.startTwoClusters()
	n[0].setPeers(ofFirst)
	n[1].setPeers(ofSecond)
	b.connectClient(defaultOptions, n...)
	b.acquireAndGrant("jobs", longLease, withWait(0))
}
