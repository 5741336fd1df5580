//go:build linux

package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The active node dies after confirming releases that it has not replicated yet. The client resends
// them to the successor, although its calls have returned, so no released key stays locked.
func TestReleasesSurviveTheActive(t *testing.T) {
	t.Parallel()
	const locks = 50
	p := newProxiedCluster(t, 2, asyncReplication)
	p.start()
	n1, n2 := p.nodes[0], p.nodes[1]
	c, err := client.New(p.nativeAddrs(), client.WithDialer(p.dial))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	keys := make([]string, locks)
	for i := range keys {
		keys[i] = fmt.Sprint("many/", i)
	}
	single, err := c.Acquire(ctx, "single", client.WithLease(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	many, err := c.AcquireAll(ctx, keys, client.WithLease(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	other := n1.mustDial()
	kept := n1.expectStatus(other, harness.Try("another's", time.Hour), wire.StatusGranted).Token
	p.awaitReplicated(n1)

	p.setStalled(0, 1, true)
	if err := single.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if err := many.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if st := n2.state(); st.Held != locks+2 {
		t.Fatalf("n2 has %d locks, although no release has reached it: the test shows nothing", st.Held)
	}
	p.setCut(0, 1, true)
	n1.kill()
	n2.awaitRole("active")
	n2.awaitState("the keys to be free that were released", func(st nodeState) bool { return st.Held == 1 })
	n2.expectStatus(n2.mustDial(), harness.Extend("another's", kept, time.Hour), wire.StatusExtended)
}
