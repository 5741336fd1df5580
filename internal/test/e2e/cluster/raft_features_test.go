//go:build linux

package cluster

import (
	"cmp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

func (n *node) connect(t *testing.T, dial dialTransport) lockTransport {
	t.Helper()
	c, err := dial(timeoutContext(t), n)
	if err != nil {
		t.Fatalf("connect to %s: %v", n.name, err)
	}
	t.Cleanup(c.close)
	return c
}

// featureTest exercises one lock feature on one key over one transport.
type featureTest struct {
	*testing.T
	leader *node
	dial   dialTransport
	conn   lockTransport // used by the latest request
}

// send sends a request, by default an acquire, on a new connection. The returned function waits for
// the response, checks its status and returns the token.
func (f *featureTest) send(r lockRequest) (expect func(status string) uint64) {
	if r.Key = f.Name(); r.Op == "" {
		r.Op, r.Lease = "acquire", cmp.Or(r.Lease, 30)
	}
	c, ctx, result := f.leader.connect(f.T, f.dial), timeoutContext(f.T), make(chan lockResult, 1)
	f.conn = c
	go func() {
		got, err := c.do(ctx, r)
		if err != nil {
			got.status = "failed: " + err.Error()
		}
		result <- got
	}()
	return func(status string) uint64 {
		f.Helper()
		got := <-result
		if !strings.HasPrefix(got.status, status) {
			f.Fatalf("%+v: %s, want %s", r, got.status, status)
		}
		return got.token
	}
}

func (f *featureTest) expectStatus(status string, r lockRequest) uint64 {
	f.Helper()
	return f.send(r)(status)
}

func (f *featureTest) release(token uint64) {
	f.Helper()
	f.expectStatus("released", lockRequest{Op: "release", Token: token})
}

// enqueue sends an acquire and waits until it has the given queue position.
func (f *featureTest) enqueue(position int, r lockRequest) func(status string) uint64 {
	expect := f.send(r)
	harness.Poll(f.T, "a waiter", func() bool {
		waiters, _ := f.leader.callAPI("/v1/lock?key="+f.Name(), nil).Waiters.([]any)
		return len(waiters) == position
	})
	return expect
}

func (f *featureTest) expectPush(c lockTransport, want string) {
	f.Helper()
	if got, err := c.(pushReceiver).nextPush(timeoutContext(f.T)); got != want {
		f.Fatalf("push %q (%v), want %q", got, err, want)
	}
}

// failOver kills and restarts the leader, which then replays everything that the tests have logged
// so far.
func (f *featureTest) failOver() {
	f.leader.kill()
	f.leader = f.leader.cluster.startStoppedNodes()
}

var lockFeatures = map[string]func(*featureTest){
	"exclusive": func(f *featureTest) {
		first := lockRequest{Ticket: randomTicket()}
		token := f.expectStatus("granted", first)
		f.failOver()
		if again := f.expectStatus("granted", first); again != token {
			f.Errorf("the ticket got token %d, then %d", token, again)
		}
		f.expectStatus("not-granted", lockRequest{Try: true})
		f.expectStatus("not-granted", lockRequest{Wait: 0.02})
		f.expectStatus("extended", lockRequest{Op: "extend", Token: token, Lease: 0.02, Final: true})
		f.expectStatus("granted", lockRequest{})
		f.expectStatus("not-holder", lockRequest{Op: "release", Token: token})
	},
	"shared": func(f *featureTest) {
		a, b := f.expectStatus("granted", lockRequest{Shared: true}), f.expectStatus("granted", lockRequest{Shared: true})
		f.failOver()
		f.release(a)
		writer := f.enqueue(1, lockRequest{})
		f.expectStatus("not-granted", lockRequest{Shared: true, Try: true})
		f.release(b)
		writer("granted")
	},
	"semaphore": func(f *featureTest) {
		slot := lockRequest{Slots: 2, Try: true}
		token := f.expectStatus("granted", slot)
		f.failOver()
		f.expectStatus("mode-mismatch", lockRequest{Slots: 3})
		f.expectStatus("granted", slot)
		f.expectStatus("not-granted", slot)
		f.release(token)
		f.expectStatus("granted", slot)
	},
	"queue": func(f *featureTest) {
		token := f.expectStatus("granted", lockRequest{})
		a, b := lockRequest{Ticket: randomTicket()}, lockRequest{Ticket: randomTicket()}
		first, second := f.enqueue(1, a), f.enqueue(2, b)
		f.failOver()
		first("failed")
		second("failed")
		second = f.enqueue(2, b)
		f.release(token)
		f.release(f.expectStatus("granted", a))
		second("granted")
	},
	"cancel": func(f *featureTest) {
		token, cancel := f.expectStatus("granted", lockRequest{}), make(chan struct{})
		waiter := f.enqueue(1, lockRequest{Ticket: randomTicket(), cancel: cancel})
		close(cancel)
		waiter("cancelled")
		f.release(token)
		f.expectStatus("granted", lockRequest{Try: true})
	},
	"operator": func(f *featureTest) {
		token, ticket := f.expectStatus("granted", lockRequest{}), randomTicket()
		first, second := f.enqueue(1, lockRequest{Ticket: ticket}), f.enqueue(2, lockRequest{})
		f.leader.callAPI("/v1/admin/remove-waiter", map[string]any{"key": f.Name(), "ticket": ticket, "reason": "test"})
		first("cancelled")
		f.leader.callAPI("/v1/admin/force-release", map[string]any{"key": f.Name(), "token": token, "reason": "test"})
		second("granted")
	},
}

// connectionFeatures tests the features that need a persistent connection, which HTTP lacks.
var connectionFeatures = map[string]func(*featureTest){
	"pushes": func(f *featureTest) {
		token := f.expectStatus("granted", lockRequest{Contended: true})
		holder := f.conn
		waiter := f.enqueue(1, lockRequest{Lease: 0.02})
		next := f.conn
		f.expectPush(holder, "contended")
		f.release(token)
		waiter("granted")
		f.expectPush(next, "lost")
	},
	"bound": func(f *featureTest) {
		f.expectStatus("granted", lockRequest{Bound: true, Lease: longLease.Seconds()})
		f.conn.close()
		f.expectStatus("granted", lockRequest{})
	},
}

func TestRaftLockFeatures(t *testing.T) {
	t.Parallel()
	testFeatures(t, lockFeatures, "HOLDFAST_REATTACH_GRACE=1m", "native", "http", "websocket")
}

func TestRaftConnectionFeatures(t *testing.T) {
	t.Parallel()
	testFeatures(t, connectionFeatures, "HOLDFAST_REATTACH_GRACE=100ms", "native", "websocket")
}

func testFeatures(t *testing.T, features map[string]func(*featureTest), setting string, transportNames ...string) {
	s, _ := startRaft(t, 3, setting)
	for _, transport := range transportNames {
		for name, test := range features {
			t.Run(transport+"/"+name, func(t *testing.T) {
				test(&featureTest{T: t, leader: s.awaitLeader(s.nodes...), dial: transports[transport]})
			})
		}
	}
	s.killAll()
	s.startStoppedNodes() // a node exits if its replay produces a different table
}
