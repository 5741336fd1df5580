//go:build linux

package cluster

import (
	"testing"
	"time"
)

// The link between the active node and one standby silently drops all packets. The third node
// reaches both, so that standby does not take over.
func TestOneLinkDown(t *testing.T) {
	t.Parallel()
	w := newNetnsCluster(t, 3)
	w.start()
	n1, n2 := w.nodes[0], w.nodes[1]
	l := startLoad(t, w.testCluster, time.Minute)
	mark := n2.proc.Log.Mark()
	w.dropIncoming(0, 1)
	w.dropIncoming(1, 0)
	n2.awaitPeerEvent(n1, "peer down", mark)
	n1.awaitPeerEvent(n2, "peer down", 0)
	l.awaitGrants(t, 300)
	mark = n2.proc.Log.Mark()
	w.heal()
	n2.awaitPeerEvent(n1, "peer up", mark)
	w.awaitStable(n1)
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

// The active node is partitioned off and restarts with an empty table. After the partition heals it
// ends up active because of its rank, with all locks of the other side.
func TestPartitionAndRestart(t *testing.T) {
	t.Parallel()
	w := newNetnsCluster(t, 3, fastFailback, noJournal)
	w.start()
	n1, n2 := w.nodes[0], w.nodes[1]
	l := startLoad(t, w.testCluster, shortLease)
	from := l.now()
	w.dropIncoming(0, 1, 2)
	w.dropIncoming(1, 0)
	w.dropIncoming(2, 0)
	n2.awaitRole("active")
	n1.kill()
	n1.start()
	n1.awaitRole("active")
	l.awaitGrants(t, 100)
	w.heal()
	n2.awaitRole("standby")
	w.awaitStable(n1)
	l.declareFault(faultWindow{faultSplitBrain, from - instant(time.Second), l.now()})
	l.finishAndCheck()
}
