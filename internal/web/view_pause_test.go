package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
	"holdfast/internal/web/ui"
)

// newResumedNode returns an active node that has just been paused, and whose peer does not respond.
func newResumedNode(t *testing.T) *node.Node {
	m := replica.DefaultConfig()
	m.Names = []string{"n1", "n2"}
	var pause atomic.Int64
	clock := node.SystemClock(0)
	running := clock.Now
	clock.Now = func() locks.Time { return running().Add(time.Duration(pause.Load())) }
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), HistoryBytes: 1 << 20, Cluster: &node.Cluster{Machine: m}, Clock: clock})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var timer sync.WaitGroup
	timer.Go(func() { n.Run(ctx) })
	t.Cleanup(func() { cancel(); timer.Wait() })
	time.Sleep(10 * time.Second) // it gives up on n2, and becomes active
	n.Step(replica.LinkUp{Link: 1})
	hello := &replica.Hello{Name: "n2", Rank: 1, Incarnation: 2, Names: m.Names, Wall: time.Now().UnixMilli(), MaxVersion: replica.ClusterVersion(locks.MaxVersion)}
	n.Step(replica.Received{Link: 1, Data: replica.AppendMessage(nil, hello)})
	synctest.Wait()
	pause.Store(int64(time.Minute))
	return n
}

func TestResumedNodeSaysNothingOfKeysUntilItKnowsItsRole(t *testing.T) {
	for target, waits := range map[string]bool{
		"/v1/lock?key=k": true, "/v1/locks": true, "/v1/holders?key=k": true, "/v1/history": true, "/v1/hot-keys": true,
		"/v1/owner?name=o": true, "/v1/similar-owners?name=o": true, "/v1/deadlocks": true,
		"/ui/lock?key=k": true, "/ui/locks": true, "/ui/owner?name=o": true, "/ui/history": true, "/ui/deadlocks": true,
		"/ui/force?key=k&token=7": true, "/ui/remove?key=k&ticket=" + strings.Repeat("01", len(locks.Ticket{})): true,
		"/v1/lock?key=k&local=1": false, "/v1/cluster": false, "/ui/node": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			advanceToTokenClock()
			s := newServer(t, Config{Node: newResumedNode(t), UI: ui.Config{Mode: ui.Full}}, nil)
			began := time.Now()
			status := serveRequest(s, "GET", target, "").Code
			if waited := time.Since(began); status != http.StatusOK || (waited > 0) != waits {
				t.Errorf("%s: status %d after %v", target, status, waited)
			}
		})
	}
}

// A submitted action goes to the table as a command, which waits by itself.
func TestOnlyTheFormOfAnActionWaitsForTheRole(t *testing.T) {
	for _, path := range []string{"/ui/force", "/ui/remove", "/ui/resource"} {
		for method, want := range map[string]bool{"GET": true, "POST": false} {
			if got := ui.ShowsKeys(httptest.NewRequest(method, path, nil)); got != want {
				t.Errorf("%s %s waits: %t", method, path, got)
			}
		}
	}
}
