package node_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

type queryResult struct {
	node.Holders
	err error
}

// startQuery runs a query until it is answered or blocks.
func startQuery(ctx context.Context, n *node.Node, q node.HoldersQuery) <-chan queryResult {
	result := make(chan queryResult, 1)
	go func() {
		answer, err := n.Holders(ctx, q)
		result <- queryResult{answer, err}
	}()
	synctest.Wait()
	return result
}

func followAfter(t *testing.T, n *node.Node, cursor uint64) <-chan queryResult {
	return startQuery(t.Context(), n, node.HoldersQuery{Key: "k", After: cursor, Wait: time.Minute, Follow: true})
}

func acquireWithValue(s *node.Session, value string) {
	c := acquireCommand("k", 1, time.Minute)
	c.Value = []byte(value)
	s.Do([]locks.Command{c})
}

// A handoff is one change, an extension is none, and an expiry is one although no request causes it.
func TestFollowerSeesEachChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var log bytes.Buffer
		n := startNode(t, func(c *node.Config) {
			c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		var sink recordingSink
		s := n.Open(locks.Origin{Owner: "ann"}, &sink)
		defer s.Close()
		acquireWithValue(s, "first-value")
		acquireWithValue(s, "second-value")
		first := <-followAfter(t, n, 0)
		next := followAfter(t, n, first.Cursor)
		s.Do([]locks.Command{{Op: locks.OpExtend, Key: []byte("k"), Token: first.List[0].Token, Lease: time.Hour}})
		time.Sleep(time.Second)
		if now := <-followAfter(t, n, 0); len(next) != 0 || now.List[0].Lease != time.Hour-time.Second {
			t.Fatalf("after an extension: %d answers, %+v", len(next), now)
		}
		s.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: first.List[0].Token}})
		second := <-next
		if len(second.List) != 1 || second.List[0].Value != "second-value" {
			t.Fatalf("after a handoff: %+v", second)
		}
		time.Sleep(30 * time.Second)
		if last := <-followAfter(t, n, second.Cursor); last.err != nil || last.Total != 0 || last.Cursor == second.Cursor {
			t.Errorf("after the expiry: %+v", last)
		}
		synctest.Wait() // the timer writes the log
		if text := log.String(); !strings.Contains(text, "expired") || strings.Contains(text, "-value") {
			t.Errorf("the log must have the expiry and no value:\n%s", text)
		}
	})
}

func TestFollowerWaitsForTheStandby(t *testing.T) {
	for _, ack := range []bool{false, true} {
		inBubble(t, func(t *testing.T) {
			nodes, links := startPair(t, func(c *replica.Config) { c.Ack = ack })
			var sink recordingSink
			s := nodes[0].Open(locks.Origin{}, &sink)
			defer s.Close()
			links[0].bulkDelay.Store(int64(10 * time.Millisecond))
			acquireWithValue(s, "a")
			follower := followAfter(t, nodes[0], 0)
			if plain := startQuery(t.Context(), nodes[0], node.HoldersQuery{Key: "k"}); len(follower) != 0 || len(plain) != 1 {
				t.Fatalf("ack=%v: before replication, %d answers to the follower and %d to a plain query", ack, len(follower), len(plain))
			}
			got := <-follower
			synctest.Wait()
			if v, _, _ := nodes[1].View([]byte("k"), 1, 0); got.Total != 1 || v.Cursor != got.Cursor || v.Holders[0].Origin.Value != "a" {
				t.Errorf("ack=%v: the follower has %+v, the standby %+v", ack, got, v)
			}
		})
	}
}

func TestFollowersAreRedirected(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, nil)
		free := <-followAfter(t, nodes[0], 0)
		follower, started := followAfter(t, nodes[0], free.Cursor), time.Now()
		nodes[0].Switchover("")
		if got := <-follower; !errors.Is(got.err, node.ErrNotActive) || time.Since(started) > time.Second {
			t.Fatalf("after %v: %+v", time.Since(started), got)
		}
		time.Sleep(time.Second)
		if follower = followAfter(t, nodes[1], free.Cursor); len(follower) != 0 {
			t.Errorf("the cursor is not valid at the next node: %+v", <-follower)
		}
	})
}

func TestQueryShowsOnlyPermittedTokens(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		for _, identity := range []string{"ann", "bob"} {
			s := n.Open(locks.Origin{Owner: identity, Identity: identity}, new(recordingSink))
			defer s.Close()
			s.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Slots: 2}})
		}
		for _, c := range []struct {
			scopes auth.Scope
			own    bool
			want   string // the listed owners; ! marks a visible token
		}{
			{auth.Read, false, "ann bob"},
			{auth.Read | auth.Lock, false, "ann! bob"},
			{auth.Lock, true, "ann!"},
			{auth.Lock, false, ""},
			{auth.Operate | auth.Read | auth.Lock, false, "ann! bob!"},
		} {
			got, err := n.Holders(t.Context(), node.HoldersQuery{Key: "k", Own: c.own, Caller: auth.NewCaller("ann", auth.Rights{Scope: c.scopes})})
			var listed []string
			for _, h := range got.List {
				listed = append(listed, h.Owner+map[bool]string{true: "!"}[h.Token != 0])
			}
			if _, refused := errors.AsType[node.RefusedError](err); strings.Join(listed, " ") != c.want || refused != (c.want == "") {
				t.Errorf("%+v: got %q, %v", c, listed, err)
			}
		}
	})
}

func TestPendingQueriesAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, func(c *node.Config) { c.BufferBytes = 32 << 10 })
		free := <-followAfter(t, n, 0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 2 {
			startQuery(ctx, n, node.HoldersQuery{Key: "k", After: free.Cursor, Wait: time.Minute})
		}
		if got := <-followAfter(t, n, free.Cursor); !errors.Is(got.err, node.ErrTooManyQueries) {
			t.Errorf("a third query that waits: %+v", got)
		}
		if got := <-followAfter(t, n, free.Cursor+2); got.err != nil {
			t.Errorf("a query that need not wait: %v", got.err)
		}
		cancel()
		synctest.Wait()
		if got := <-followAfter(t, n, free.Cursor); got.err != nil {
			t.Errorf("after the others have ended: %v", got.err)
		}
	})
}
