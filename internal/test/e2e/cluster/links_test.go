//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The third node is ahead of the second when the active node dies. The second fetches the missing
// events before it takes over.
func TestSuccessorFetchesWhatItLacks(t *testing.T) {
	t.Parallel()
	const locks = 50
	p := newProxiedCluster(t, 3)
	p.start()
	n1, n2, n3 := p.nodes[0], p.nodes[1], p.nodes[2]
	c := n1.mustDial()
	p.awaitReplicated(n1)
	p.setStalled(0, 1, true)
	tokens := map[string]uint64{}
	for i := range locks {
		key := fmt.Sprint("late/", i)
		tokens[key] = n1.expectStatus(c, harness.Try(key, longLease), wire.StatusGranted).Token
	}
	want := n1.state()
	n3.awaitState("the active node's position", func(st nodeState) bool { return st.Seq >= want.Seq })
	if st := n2.state(); st.Held != 0 {
		t.Fatalf("n2 has %d locks, although nothing reaches it: the test shows nothing", st.Held)
	}
	p.setCut(0, 1, true)
	n1.kill()
	n2.awaitRole("active")
	c = n2.mustDial()
	for key, token := range tokens {
		n2.expectStatus(c, harness.Extend(key, token, longLease), wire.StatusExtended)
	}
	p.awaitStable(n2)
}

// The cluster survives a crash of the active node when links are slow and deliver messages in
// delayed fragments.
func TestCrashOverSlowLinks(t *testing.T) {
	t.Parallel()
	// Behind a proxy, a crash shows only as silence.
	p := newProxiedCluster(t, 3, harness.DefaultFailureTimeout, "HOLDFAST_REPLICATION=ack")
	p.start()
	p.setJitter(20 * time.Millisecond)
	l := startLoad(t, p.testCluster, time.Minute)
	p.nodes[0].kill()
	p.awaitStable(p.nodes[1])
	l.finishAndCheck()
}

// The link between the active node and its successor flaps while the third node reaches both. There
// is no failover, nothing is lost, and no client sees an error.
func TestFlappingLink(t *testing.T) {
	t.Parallel()
	p := newProxiedCluster(t, 3, harness.DefaultFailureTimeout)
	p.start()
	n1, n2 := p.nodes[0], p.nodes[1]
	l := startLoad(t, p.testCluster, time.Minute)
	for range 3 {
		downs, ups := n2.proc.Log.Mark(), n2.proc.Log.Mark()
		p.setCut(0, 1, true)
		n2.awaitPeerEvent(n1, "peer down", downs)
		l.awaitGrants(t, 100)
		p.setCut(0, 1, false)
		n2.awaitPeerEvent(n1, "peer up", ups)
	}
	p.awaitStable(n1)
	l.finishAndCheck()
	if changes := n1.proc.Log.LinesSince(0, isRoleChange); len(changes) != 1 {
		t.Errorf("the active node changed its role: %+v", changes)
	}
	for _, change := range n2.proc.Log.LinesSince(0, isRoleChange) {
		if change.Field("role") == "active" {
			t.Errorf("n2 became active beside n1: %s", change.Text)
		}
	}
}

// A link is closed on one side only, as a firewall can do. That side redials, and the other must
// accept the new link: if it kept the old one, it would soon declare a live peer dead.
func TestHalfOpenLink(t *testing.T) {
	t.Parallel()
	p := newProxiedCluster(t, 2)
	p.start()
	l := startLoad(t, p.testCluster, time.Minute)
	for i := range p.nodes {
		p.closeOneSide(i, 1-i)
		l.awaitGrants(t, 50)
		p.awaitReplicated(p.nodes[0]) // proves that the link works again
	}
	l.finishAndCheck()
	for _, n := range p.nodes {
		for _, down := range n.proc.Log.LinesSince(0, func(l harness.Line) bool { return l.Field("event") == "peer down" }) {
			t.Errorf("%s reported a running node as down: %s", n.name, down.Text)
		}
	}
}

// A node logs an error if a peer's address leads back to the node itself.
func TestPeerAddressLoopsBack(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 2)
	n := s.nodes[0]
	back := newProxy(t, harness.ReserveHost(t)+":"+httpPort, n.host+":"+httpPort)
	n.setEnv("HOLDFAST_PEERS", fmt.Sprintf("n1=%s,n2=http://%s", n.url(), back.addr))
	n.start()
	n.proc.Log.AwaitLine(t, "that the list leads back to it", 0, func(l harness.Line) bool {
		return strings.Contains(l.Field("detail"), "leads back to node") || strings.Contains(l.Field("err"), `correct the address of "n2"`)
	})
}
