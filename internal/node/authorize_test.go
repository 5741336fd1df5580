package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// commandScopes has the scope that each command of a client needs.
var commandScopes = map[locks.Op]auth.Scope{
	locks.OpAcquire: auth.Lock, locks.OpRelease: auth.Lock, locks.OpExtend: auth.Lock, locks.OpCancelTicket: auth.Lock,
	locks.OpForce: auth.Operate, locks.OpRemoveWaiter: auth.Operate, locks.OpCancel: 0,
}

// Each command is refused for a missing scope, another prefix or another owner, and for nothing
// else. A refusal is logged once, with its reason.
func TestAuthorization(t *testing.T) {
	callers := []*auth.Caller{nil}
	for _, name := range []string{"alice", "bob"} {
		for _, scope := range []auth.Scope{auth.Lock, auth.Read, auth.Lock | auth.Read, auth.Operate} {
			for _, prefix := range []string{"a/", "b/"} {
				callers = append(callers, auth.NewCaller(name, auth.Rights{Scope: scope, Prefixes: []string{prefix}}))
			}
		}
	}
	for op, scope := range commandScopes {
		for _, caller := range callers {
			lacking := ""
			if scope != 0 {
				lacking = caller.Refusal(scope, "a/k")
			}
			if got := node.Refusal(caller, op, []byte("a/k")); got != lacking {
				t.Errorf("the refusal of %v is %q, want %q", op, got, lacking)
			}
			for _, ownerOnly := range []bool{false, true} {
				want := lacking
				byTicket, byToken := op == locks.OpAcquire || op == locks.OpCancelTicket, op == locks.OpRelease || op == locks.OpExtend
				if want == "" && caller.Name() != "alice" && (byTicket || byToken && ownerOnly && !caller.Has(auth.Operate)) {
					want = fmt.Sprintf("the ticket or lock belongs to another identity than %q", caller.Name())
				}
				code, log := runAs(t, caller, op, ownerOnly)
				wantLog := fmt.Sprintf("remote=client op=%v key=%q err=%q\n", op, `"a/k"`, want)
				if refused := want != ""; (code == locks.NotAllowed) != refused || strings.HasSuffix(log, wantLog) != refused || strings.Count(log, "event=auth") != min(len(want), 1) {
					t.Errorf("%v by %q, owner only %t: %v and the log %q; want the refusal %q", op, caller.Name(), ownerOnly, code, log, want)
				}
			}
		}
	}
}

// A client that gets its own auth token keeps the locks that it took without one, or with the single token.
func TestLockWithoutAnOwnerNeedsOnlyItsKeyAndToken(t *testing.T) {
	cfg := node.Config{Name: "n1", Table: locks.DefaultConfig()}
	cfg.Table.OwnerOnly = true
	for _, identity := range []string{"", auth.SharedTokenName} {
		for prefix, want := range map[string]locks.Code{"a/": locks.Released, "b/": locks.NotAllowed} {
			n, err := node.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			var before, after recordingSink
			n.Open(locks.Origin{Identity: identity}, &before).Do([]locks.Command{acquireCommand("a/k", 1, time.Hour)})
			bob := auth.NewCaller("bob", auth.Rights{Scope: auth.Lock, Prefixes: []string{prefix}})
			n.OpenFor(bob, locks.Origin{Identity: "bob"}, &after).Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("a/k"), Token: before.lastGrantToken(t)}})
			if got := after.replies[0].Code; got != want {
				t.Errorf("the lock of %q, with the prefix %s: %v", identity, prefix, got)
			}
		}
	}
}

// runAs runs op on a key that alice holds and waits for. It returns the reply's code and what was logged.
func runAs(t *testing.T, caller *auth.Caller, op locks.Op, ownerOnly bool) (locks.Code, string) {
	var log strings.Builder
	cfg := node.Config{Name: "n1", Table: locks.DefaultConfig(), Log: slog.New(slog.NewTextHandler(&log, nil))}
	cfg.Table.OwnerOnly = ownerOnly
	n, err := node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var owner, client recordingSink
	alice, s := n.Open(locks.Origin{Identity: "alice"}, &owner), n.OpenFor(caller, locks.Origin{Identity: caller.Name(), Remote: "client"}, &client)
	defer alice.Close()
	defer s.Close()
	c := acquireCommand("a/k", 1, time.Hour)
	alice.Do([]locks.Command{c})
	token := owner.lastGrantToken(t)
	c.Ticket, c.Flags = locks.Ticket{1}, locks.Retry
	alice.Do([]locks.Command{c})
	c.Op, c.Token, c.Operator = op, token, true // only the node may decide who is an operator
	s.Do([]locks.Command{c})
	var lines string
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "event=auth") {
			lines += line
		}
	}
	return client.replies[0].Code, lines
}

// Over the rate limit, a client can still repeat an acquire that was admitted, and a repeat uses none
// of its allowance.
func TestRepeatIsExemptFromTheRateLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var sink recordingSink
		s := startNode(t, func(cfg *node.Config) { cfg.RateLimit = 2 }).Open(locks.Origin{Remote: "10.0.0.1:1"}, &sink)
		defer s.Close()
		var batch []locks.Command
		for i, key := range []string{"a", "a", "b", "c", "a"} {
			c := acquireCommand(key, uint64(i), time.Hour)
			c.Ticket, c.Flags = locks.Ticket{key[0]}, locks.Retry
			batch = append(batch, c)
		}
		s.Do(batch)
		wantReplies(t, &sink, "0 granted a", "1 granted a", "2 granted b", fmt.Sprint("3 ", locks.LimitRequests, " c"), "4 granted a")
	})
}

// A client looks for the active node at every failover, whatever its auth token allows.
func TestProbeNeedsNoRights(t *testing.T) {
	var log strings.Builder
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	var sink recordingSink
	s := n.OpenFor(auth.NewCaller("bob", auth.Rights{Scope: auth.Read, Prefixes: []string{"b/"}}), locks.Origin{Identity: "bob"}, &sink)
	defer s.Close()
	for i, c := range []locks.Command{
		{Op: locks.OpRelease, Key: []byte("holdfast-ready")},
		{Op: locks.OpRelease, Key: []byte("holdfast-ready"), Token: 1},
		{Op: locks.OpAcquire, Key: []byte("holdfast-ready")},
		{Op: locks.OpRelease, Key: []byte("a/k")},
	} {
		want := locks.NotAllowed
		if i == 0 {
			want = locks.NotHolder
		}
		s.Do([]locks.Command{c})
		if got := sink.replies[i].Code; got != want || strings.Count(log.String(), "event=auth") != i {
			t.Errorf("%v of %q with token %d: %v, want %v; the log:\n%s", c.Op, c.Key, c.Token, got, want, &log)
		}
	}
}
