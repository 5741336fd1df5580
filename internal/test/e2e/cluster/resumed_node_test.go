//go:build linux

package cluster

import (
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The active node is paused while it has a queue and an unreplicated grant. On the new active node
// every waiter is granted and releases, and the unreplicated grant is released too. When the old
// node resumes with its stale table, none of those claims blocks a key again.
func TestResumedNodeRevivesNoClaims(t *testing.T) {
	t.Parallel()
	w := newNetnsCluster(t, 3, asyncReplication, "HOLDFAST_PREEMPT=false", "HOLDFAST_SUSPICION=3s", "HOLDFAST_START_GRACE=4s") // leaves time to pause n1 before the failover
	w.start()
	n1, n2 := w.nodes[0], w.nodes[1]
	c := n1.mustDial()
	head := n1.expectStatus(c, harness.Try("job", longLease), wire.StatusGranted).Token
	var waiters []wire.Request
	for i := range 10 {
		r := harness.Acquire("job", longLease)
		r.Ticket = [16]byte{1, byte(i)}
		if _, err := c.Send(r); err != nil {
			t.Fatal(err)
		}
		waiters = append(waiters, r)
	}
	n1.awaitState("the waiters to queue", func(st nodeState) bool { return st.Waiters == len(waiters) })
	w.awaitReplicated(n1)
	w.dropIncoming(1, 0)
	w.dropIncoming(2, 0)
	unreplicated := n1.expectStatus(c, harness.Try("unheard", longLease), wire.StatusGranted).Token
	n1.pause()
	n2.awaitRole("active")

	c = n2.mustDial()
	n2.expectStatus(c, harness.Release("unheard", unreplicated), wire.StatusNone)
	n2.expectStatus(c, harness.Release("job", head), wire.StatusReleased)
	for _, r := range waiters {
		r.Flags = wire.FlagRetry
		token := n2.expectStatus(c, r, wire.StatusGranted).Token
		n2.expectStatus(c, harness.Release("job", token), wire.StatusReleased)
	}
	w.heal()
	n1.resume()
	w.awaitStable(n2)
	n2.expectStatus(c, harness.Try("job", longLease), wire.StatusGranted)
	n2.expectStatus(c, harness.Try("unheard", longLease), wire.StatusGranted)
	if st := n2.state(); st.Waiters != 0 || st.Held != 2 {
		t.Errorf("%d waiters and %d holders, want 0 and 2", st.Waiters, st.Held)
	}
}
