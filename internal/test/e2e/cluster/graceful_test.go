//go:build linux

package cluster

import (
	"fmt"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// fastFailback is a setting that shortens the failback delay.
const fastFailback = "HOLDFAST_TAKEBACK_DELAY=200ms"

// On a graceful shutdown the active node switches over: the successor serves immediately, nothing
// is lost, and no client sees an error.
func TestStopTheActive(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	l := startLoad(t, s, time.Minute)
	mark := s.nodes[1].proc.Log.Mark()
	began := time.Now()
	if code := s.nodes[0].stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	took := s.nodes[1].proc.Log.AwaitLine(t, "its promotion", mark, isRoleChange).ReadAt.Sub(began)
	harness.AtMost(t, "the successor's promotion", took, 500*time.Millisecond)
	s.awaitStable(s.nodes[1])
	l.finishAndCheck()
}

// All nodes are restarted in turn under load, the active node last.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, fastFailback)
	l := startLoad(t, s, time.Minute)
	for _, i := range []int{2, 1, 0} {
		n := s.nodes[i]
		if code := n.stop(); code != 0 {
			t.Errorf("%s: exit code %d", n.name, code)
		}
		n.start()
		l.awaitGrants(t, 100)
		s.awaitStable(s.nodes[0])
	}
	l.finishAndCheck()
}

// In a hurried rolling restart, the active node is stopped before its only standby is in sync. It
// keeps serving until it can switch over.
func TestStopRightAfterARestart(t *testing.T) {
	t.Parallel()
	const locks = 20_000 // enough for the snapshot to take a while
	s := startCluster(t, 2)
	n1, n2 := s.nodes[0], s.nodes[1]
	n1.acquireMany("held/", locks)
	n2.stop()
	mark := n1.proc.Log.Mark()
	n2.start()
	n1.proc.Log.AwaitLine(t, "a link to n2", mark, func(l harness.Line) bool { return l.Field("event") == "link-up" })
	if code := n1.stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	s.awaitStable(n2)
	if st := n2.state(); st.Held != locks {
		t.Errorf("n2 has %d locks, want %d", st.Held, locks)
	}
}

// Stopping a standby does not affect the other nodes.
func TestStopAStandby(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	l := startLoad(t, s, time.Minute)
	for _, n := range []*node{s.nodes[1], s.nodes[2]} {
		if code := n.stop(); code != 0 {
			t.Errorf("%s: exit code %d", n.name, code)
		}
		l.awaitGrants(t, 100)
	}
	l.finishAndCheck()
	if changes := s.nodes[0].proc.Log.LinesSince(0, isRoleChange); len(changes) != 1 {
		t.Errorf("the active node changed its role: %+v", changes)
	}
	for _, n := range []*node{s.nodes[1], s.nodes[2]} {
		for _, change := range n.proc.Log.LinesSince(0, isRoleChange) {
			if change.Field("role") == "active" {
				t.Errorf("%s became active: %s", n.name, change.Text)
			}
		}
	}
}

// The last node has no successor. It responds to all waiters and exits in time.
func TestStopTheLastNode(t *testing.T) {
	t.Parallel()
	const waiters = 1000
	s := newCluster(t, 2, harness.DefaultFailureTimeout, "HOLDFAST_START_GRACE=1100ms")
	n := s.nodes[0]
	n.start()
	n.awaitRole("active")
	c := n.mustDial()
	n.expectStatus(c, harness.Try("job", longLease), wire.StatusGranted)
	var answers []<-chan wire.Reply
	for range waiters {
		answer, err := c.Send(harness.Acquire("job", longLease))
		if err != nil {
			t.Fatal(err)
		}
		answers = append(answers, answer)
	}
	n.expectStatus(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
	began := time.Now()
	if code := n.stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	harness.AtMost(t, "the shutdown", time.Since(began), 10*time.Second)
	<-c.Closed()
	for i, answer := range answers {
		select {
		case r := <-answer:
			if r.Status != wire.StatusMoved || len(r.Addr) > 0 {
				t.Fatalf("waiter %d got the response %c, address %q, want M and none", i, r.Status, r.Addr)
			}
		default:
			t.Fatalf("waiter %d got no response", i)
		}
	}
}

// The successor hangs during a shutdown. The active node tries it for a limited time and then
// switches over to the next node. When the hung node resumes, it rejoins and takes over by normal
// failback.
func TestStopWhileTheSuccessorHangs(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, harness.DefaultFailureTimeout, fastFailback)
	l := startLoad(t, s, time.Minute)
	s.nodes[1].pause()
	began, mark := time.Now(), s.nodes[2].proc.Log.Mark()
	if code := s.nodes[0].stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	change := s.nodes[2].proc.Log.AwaitLine(t, "its promotion", mark, isRoleChange)
	if change.Field("role") != "active" {
		t.Errorf("the third node became %s (%s), want active", change.Field("role"), change.Field("reason"))
	}
	harness.AtMost(t, "the third node's promotion", change.ReadAt.Sub(began), 2*time.Second)
	s.nodes[1].resume()
	s.awaitStable(s.nodes[1])
	l.finishAndCheck()
}

// The successor dies before the switchover, as it begins, or as soon as it is active. The third
// node then takes over. If the successor was already active, which can happen in each case, its
// crash may lose confirmed changes with async replication.
func TestStopWhileTheSuccessorDies(t *testing.T) {
	t.Parallel()
	for name, die := range map[string]func(n1, n2 *node){
		"at once": func(_, n2 *node) { n2.kill() },
		"as it begins": func(n1, n2 *node) {
			n1.proc.Log.AwaitLine(n1.t, "the start of the switchover", 0, func(l harness.Line) bool { return l.Field("event") == "switchover started" })
			n2.kill()
		},
		"when it serves": func(_, n2 *node) {
			n2.awaitRole("active")
			n2.kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startCluster(t, 3, asyncReplication)
			n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			l := startLoad(t, s, shortLease)
			at := l.now()
			s.awaitReplicated(n1) // a crash of n2 may lose whatever n3 has not received
			n1.proc.Signal(syscall.SIGTERM)
			die(n1, n2)
			if n2.lastLoggedRoleIs("active") {
				l.declareCrash(n2, at)
			}
			if code := n1.proc.Wait(); code != 0 {
				t.Errorf("exit code %d", code)
			}
			s.awaitStable(n3)
			l.finishAndCheck()
		})
	}
}

// A graceful shutdown responds to pending long polls, and they do not delay it.
func TestStopWithLongPolls(t *testing.T) {
	t.Parallel()
	const polls = 200
	s := startCluster(t, 3)
	n1 := s.nodes[0]
	n1.expectStatus(n1.mustDial(), harness.Try("job", longLease), wire.StatusGranted)
	var asked sync.WaitGroup
	for i := range polls {
		asked.Go(func() {
			r, err := s.httpClient.Transport.RoundTrip(n1.newPost(fmt.Sprintf("/v1/acquire?lease=30&key=job&poll=40&ticket=%032x", i+1)))
			if err != nil {
				t.Errorf("request %d got no response: %v", i, err)
				return
			}
			r.Body.Close()
			if r.StatusCode != 202 && r.StatusCode != 307 && r.StatusCode != 503 {
				t.Errorf("request %d got the response %d", i, r.StatusCode)
			}
		})
	}
	n1.awaitState("all waiters to queue", func(st nodeState) bool { return st.Waiters == polls })
	began := time.Now()
	if code := n1.stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	harness.AtMost(t, "the shutdown", time.Since(began), 5*time.Second)
	asked.Wait()
	s.awaitStable(s.nodes[1])
}

func (n *node) newPost(path string) *http.Request {
	r, err := http.NewRequest(http.MethodPost, n.url()+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	return r
}
