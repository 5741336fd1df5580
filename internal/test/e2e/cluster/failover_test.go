//go:build linux

package cluster

import (
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// A lease keeps its remaining time through a failover: the key is freed when the lease expires, and
// not before.
func TestLeaseSurvivesAFailover(t *testing.T) {
	t.Parallel()
	const (
		lease    = 3 * time.Second // longer than the period after a promotion in which no lease expires
		deadline = 2 * time.Second // allows for the failover and a busy machine
	)
	s := startCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	before := time.Now()
	n1.expectStatus(n1.mustDial(), harness.Try("job", lease), wire.StatusGranted)
	after := time.Now()
	s.awaitReplicated(n1)
	n1.kill()
	n2.awaitRole("active")
	n2.expectStatus(n2.mustDial(), harness.Acquire("job", lease), wire.StatusGranted)
	if held := time.Since(before); held < lease {
		t.Errorf("the key was granted again after %v of a lease of %v", held, lease)
	}
	harness.AtMost(t, "the expiry of the lease", time.Since(after), lease+deadline)
}

// A hold survives a failover: a retry with the same ticket returns it, and any other acquire has to
// wait.
func TestRetryFindsHoldAfterAFailover(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	r := harness.Acquire("job", longLease)
	rand.Read(r.Ticket[:])
	token := n1.expectStatus(n1.mustDial(), r, wire.StatusGranted).Token
	s.awaitReplicated(n1)
	n1.kill()
	n2.awaitRole("active")
	c := n2.mustDial()
	n2.expectStatus(c, harness.Try("job", longLease), wire.StatusNotGranted)
	r.Flags = wire.FlagRetry
	if again := n2.expectStatus(c, r, wire.StatusGranted); again.Token != token {
		t.Errorf("the retry got token %d, want %d", again.Token, token)
	}
	n2.expectStatus(c, harness.Release("job", token), wire.StatusReleased)
	if fresh := n2.expectStatus(c, harness.Try("job", longLease), wire.StatusGranted); fresh.Token <= token {
		t.Errorf("token %d after %d", fresh.Token, token)
	}
}

// An HTTP waiter that never learned its ticket cannot reattach, so after a failover it does not
// block the key.
func TestFailoverDropsWaitersWithoutTicket(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	token := n1.expectStatus(n1.mustDial(), harness.Try("job", longLease), wire.StatusGranted).Token
	var polls sync.WaitGroup
	for _, query := range []string{"", "&poll=50"} {
		polls.Go(func() {
			if r, err := s.httpClient.Do(n1.newPost("/v1/acquire?lease=30&key=job&wait=50" + query)); err == nil {
				r.Body.Close()
				t.Errorf("a node that was killed responded with %d", r.StatusCode)
			}
		})
	}
	n1.awaitState("both waiters to queue", func(st nodeState) bool { return st.Waiters == 2 })
	s.awaitReplicated(n1)
	n1.kill()
	polls.Wait()
	n2.awaitRole("active")
	c := n2.mustDial()
	n2.expectStatus(c, harness.Release("job", token), wire.StatusReleased)
	n2.expectStatus(c, harness.Try("job", longLease), wire.StatusGranted)
}

// All nodes are killed and restart with empty tables. The locks are lost, but tokens still rise.
func TestTokensRiseWhenAllRestart(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, noJournal)
	var highest uint64
	for life := range 3 {
		c := s.nodes[0].mustDial()
		for i := range 50 {
			token := s.nodes[0].expectStatus(c, harness.Try(fmt.Sprint("key/", i), longLease), wire.StatusGranted).Token
			if token <= highest {
				t.Fatalf("run %d, grant %d: token %d after %d", life, i, token, highest)
			}
			highest = token
		}
		for _, n := range s.nodes {
			n.kill()
		}
		s.start()
	}
}

// A node that knows of no active node responds immediately on both ports, without a redirect
// target.
func TestNoActiveIsKnown(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 2, "HOLDFAST_START_GRACE=10m")
	n := s.nodes[0]
	n.start()
	n.proc.Log.AwaitLine(t, "its start", 0, func(l harness.Line) bool { return l.Field("msg") == "started" })
	c := n.mustDial()
	if r := n.expectStatus(c, harness.Acquire("job", 0), wire.StatusMoved); len(r.Addr) > 0 || len(r.Node) > 0 {
		t.Errorf("redirected to %q at %q", r.Node, r.Addr)
	}
	if c.Welcome.Role != wire.RoleJoining || len(c.Welcome.Addr) > 0 {
		t.Errorf("the welcome has role %c and active %q", c.Welcome.Role, c.Welcome.Addr)
	}
	r, err := s.httpClient.Post(n.url()+"/v1/acquire?lease=30&key=job", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	if r.StatusCode != 503 || r.Header.Get("Retry-After") == "" {
		t.Errorf("HTTP: %d, Retry-After %q", r.StatusCode, r.Header.Get("Retry-After"))
	}
}

// A standby is paused under load for longer than the failure-detection timeout, and catches up when
// it resumes. The active node does not wait for it, and the standby does not mistake its own pause
// for a failure of its peers.
func TestPauseAStandby(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, harness.DefaultFailureTimeout)
	n1, n2 := s.nodes[0], s.nodes[1]
	l := startLoad(t, s, time.Minute)
	mark := n1.proc.Log.Mark()
	n2.pause()
	n1.awaitPeerEvent(n2, "peer down", mark)
	l.awaitGrants(t, 500)
	n2.resume()
	l.awaitGrants(t, 100)
	s.awaitStable(n1)
	l.finishAndCheck()
	for _, n := range s.nodes {
		for _, change := range n.proc.Log.LinesSince(0, isRoleChange) {
			if change.Field("role") == "active" && n != n1 {
				t.Errorf("%s became active beside n1: %s", n.name, change.Text)
			}
		}
	}
}
