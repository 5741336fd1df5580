package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/params"
)

// If the lock is granted after the request's session has closed but before withdraw, and the client
// never got its ticket, withdraw releases the lock.
func TestWithdrawReleasesLateGrant(t *testing.T) {
	s := newServer(t, Config{}, nil)
	key := []byte("k")
	replies := make(replyChan, 10)
	holder := s.node.Open(locks.Origin{}, replies)
	defer holder.Close()
	holder.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})
	held := replies.expect(t, locks.Granted)

	a := s.newAttempt(httptest.NewRequest("POST", "http://localhost/v1/acquire", nil), params.Lock{Key: "k"})
	a.sess = s.node.Open(a.origin, a.inbox)
	c, _ := a.buildCommand()
	a.sess.Do([]locks.Command{c})
	if a.publishTicket(t.Context()); a.position != 1 {
		t.Fatalf("in place %d, answered %v", a.position, a.result.Code)
	}
	a.sess.Close()
	holder.Do([]locks.Command{{Op: locks.OpRelease, Key: key, Token: held.Token}})
	if v, _, _ := s.node.View(key, 1, 1); v.HoldersTotal != 1 {
		t.Fatal("the turn did not come")
	}
	a.withdraw()
	if v, _, _ := s.node.View(key, 1, 1); v.HoldersTotal != 0 {
		t.Errorf("still held: %+v", v.Holders)
	}
}

// A release by ticket that arrives after the handler's check, but reaches the table before the
// acquire, leaves neither a holder nor a waiter.
func TestReleaseOvertakesSubmittedAcquire(t *testing.T) {
	for _, otherHolders := range []int{0, 1} {
		s := newServer(t, Config{}, nil)
		for range otherHolders {
			s.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAcquire, Key: []byte("k")})
		}
		r := httptest.NewRequest("POST", "http://localhost/v1/acquire", nil)
		in := params.Lock{Key: "k", Ticket: locks.Ticket{1}}
		a := s.newAttempt(r, in)
		s.handleRelease(r, in)
		if p := a.buildResponse(r, a.runUnlessAbandoned(t.Context())).Problem(); p == nil || p.Reason != "cancelled" {
			t.Errorf("the acquire got %+v", p)
		}
		if v, _, _ := s.node.View([]byte("k"), 1, 1); v.HoldersTotal != otherHolders || v.WaitersTotal != 0 {
			t.Errorf("left behind: %+v", v)
		}
	}
}

// A poll that has ended still waits for the Queued reply, which may be delayed until a standby
// acknowledges it.
func TestPollWaitsForQueuedReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &attempt{server: &Server{pollCtx: t.Context()}, inbox: newInbox()}
		const acknowledged = 3 * time.Second
		time.AfterFunc(acknowledged, func() { a.inbox.Push(&locks.Reply{Op: locks.OpAcquire, Code: locks.Queued, Position: 7}) })
		begin := time.Now()
		if outcome := a.awaitResult(t.Context(), time.Second); outcome != waitPollEnded || a.position != 7 || time.Since(begin) != acknowledged {
			t.Errorf("ended as %d in place %d after %v", outcome, a.position, time.Since(begin))
		}
	})
}

// Extending a lease over HTTP leaves the grant attached to its original connection, which is
// notified when the lease expires.
func TestExtendKeepsGrantOnItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		s := newServer(t, Config{}, nil)
		h := openAPIContract.Handler(t, s.Handler())
		time.Sleep(time.Millisecond)
		replies := make(replyChan, 10)
		conn := s.node.Open(locks.Origin{Transport: "native"}, replies)
		defer conn.Close()
		conn.Do([]locks.Command{{Op: locks.OpAcquire, Flags: locks.Bound, Key: []byte("k"), Lease: 10 * time.Second}})
		if r := replies.expect(t, locks.Granted); r.Token != 16000 {
			t.Fatalf("token %d", r.Token)
		}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest("POST", "http://localhost/v1/extend?key=k&token=16000&lease=15", nil))
		if rec.Code != 200 {
			t.Fatal(rec.Body.String())
		}
		begin := time.Now()
		r := replies.expect(t, locks.Lost)
		if took := time.Since(begin); took != 15*time.Second || r.Reason != locks.ByExpiry {
			t.Errorf("lost after %v by %v", took, r.Reason)
		}
	})
}

// The inbox drops unsolicited notices, and panics on a third unread reply.
func TestReplyInbox(t *testing.T) {
	b := newInbox()
	b.Push(&locks.Reply{Code: locks.Lost})
	b.Push(&locks.Reply{Op: locks.OpAcquire, Code: locks.Queued, Key: []byte("borrowed")})
	b.Push(&locks.Reply{Op: locks.OpAcquire, Code: locks.Granted})
	b.Push(&locks.Reply{Code: locks.ContendedPush})
	if r := <-b; r.Code != locks.Queued || r.Key != nil {
		t.Errorf("got %+v", r)
	}
	b.Push(&locks.Reply{Op: locks.OpRelease, Code: locks.Released})
	defer func() {
		if recover() == nil {
			t.Error("the third reply was taken")
		}
	}()
	b.Push(&locks.Reply{Op: locks.OpRelease, Code: locks.Released})
}

// A panic in the lock table ends the process, although net/http and logAndRecover recover the
// panics of handlers.
func TestTablePanicEndsTheProcess(t *testing.T) {
	const inChild = "WEB_TEST_PANIC"
	if os.Getenv(inChild) != "" {
		s := newServer(t, Config{}, nil)
		h := s.logAndRecover(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			s.runCommand(nil, locks.Origin{}, locks.Command{Op: 255}) // an unknown op makes the table panic
		}))
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/", nil))
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^TestTablePanicEndsTheProcess$")
	child.Env = append(os.Environ(), inChild+"=1")
	out, err := child.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 2 || !strings.Contains(string(out), "panic: web: locks: unknown op") {
		t.Errorf("%v\n%s", err, out)
	}
}

// A node that has become active knows the deadline of an inherited wait only from its table.
func TestInheritedWaitEndsOnTime(t *testing.T) {
	for name, c := range map[string]struct {
		firstWait   time.Duration
		query, want string
	}{
		"the same wait":  {8 * time.Second, "&wait=8", `"reason":"timeout"`},
		"no wait":        {8 * time.Second, "", `"reason":"timeout"`},
		"time left":      {20 * time.Second, "&wait=20", "202 "},
		"without an end": {0, "", "202 "},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeServer(t, Config{})
				defer p.shutdown()
				p.newAcquirer()("holder", "k", 0)
				inherited := p.server.node.Open(locks.Origin{}, discardSink{})
				inherited.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Wait: c.firstWait, Ticket: locks.Ticket{15: 1}}})
				time.Sleep(7 * time.Second)
				inherited.Close()
				poll := postRequest(fmt.Sprintf("/v1/acquire?lease=30&key=k&poll=0.5&ticket=%032d%s", 1, c.query))
				p.requestAndExpect(poll, "202 ")
				time.Sleep(time.Second)
				p.requestAndExpect(poll, c.want)
			})
		})
	}
}

// A ticket that has left the queue starts the wait that its next request asks for. Repeats of an
// unlimited wait must not leave a deadline behind that would end it.
func TestRepeatedUnlimitedWaitGetsNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		p.newAcquirer()("holder", "k", 0)
		ticket := locks.Ticket{15: 1}
		poll := postRequest(fmt.Sprintf("/v1/acquire?lease=30&key=k&poll=0.5&ticket=%032d", 1))
		p.requestAndExpect(poll, "202 ")
		p.requestAndExpect(poll, "202 ")
		p.server.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpCancelTicket, Key: []byte("k"), Ticket: ticket})
		p.requestAndExpect(poll, "202 ")
	})
}
