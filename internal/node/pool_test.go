package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
)

func TestPoolIsInTheFeedTheLogAndTheWaits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var log strings.Builder
		n := startNode(t, func(cfg *node.Config) { cfg.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		var sink recordingSink
		s, key := n.Open(locks.Origin{Owner: "job", Identity: "ci"}, &sink), []byte("lab")
		s.Do([]locks.Command{{Op: locks.OpAddResources, Key: key, Resources: []string{"b", "a"}}}) // nobody watches yet
		sub := subscribe(t, n, feed.Filter{Traffic: true})
		s.Do([]locks.Command{{Op: locks.OpAcquire, Key: key, Resource: []byte("*")}})
		s.Do([]locks.Command{
			{Op: locks.OpDisable, Key: key, Resource: []byte("a"), Value: []byte("no battery")},
			{Op: locks.OpRelease, Key: key, Token: sink.lastGrantToken(t)},
			{Op: locks.OpAcquire, Key: key, Resource: []byte("a*"), Wait: time.Second},
		})
		if waits := n.Owner("job", nil).Waits; len(waits) != 1 || waits[0].Disabled == nil || waits[0].Disabled.Reason != "no battery" {
			t.Errorf("the waits are %+v", waits)
		}
		time.Sleep(2 * time.Second)
		var got []string
		for _, notice := range nextBatch(t, sub).Notices {
			got = append(got, fmt.Sprint(notice.Type, ":", notice.Action, ":", notice.Resource, ":", notice.Who, ":", notice.Why))
		}
		wantLines(t, got, "grant::a::", "pool:disable:a:ci:no battery", "release::a::", "timeout::a*::")
		if want := `event=pool action=add key=lab resource="a, b"`; !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &log)
		}
	})
}

// A listing calls HolderOf for each row, so it must not copy a pool's resources.
func TestHolderOfAPoolAllocatesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, func(*node.Config) {})
		var sink recordingSink
		s, key := n.Open(locks.Origin{}, &sink), []byte("lab")
		s.Do([]locks.Command{{Op: locks.OpAddResources, Key: key, Resources: []string{"a", "b"}}})
		s.Do([]locks.Command{{Op: locks.OpAcquire, Key: key, Resource: []byte("b")}})
		row := locks.Row{Key: "lab", Holders: 1, Token: sink.lastGrantToken(t)}
		if h, found := n.HolderOf(&row); !found || h.Origin.Resource != "b" {
			t.Errorf("got %+v, %t", h, found)
		}
		if allocations := testing.AllocsPerRun(100, func() { n.HolderOf(&row) }); allocations != 0 {
			t.Errorf("%v allocations", allocations)
		}
		row.Token++
		if h, found := n.HolderOf(&row); found {
			t.Errorf("another token found %+v", h)
		}
	})
}
