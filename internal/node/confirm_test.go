package node_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// beginRead confirms a read of n's table in the background.
func beginRead(t *testing.T, n *node.Node) <-chan error {
	result := make(chan error, 1)
	_, epoch := n.RoleAndEpoch()
	go func() { result <- n.Confirm(t.Context(), epoch) }()
	synctest.Wait()
	return result
}

func TestReadAfterAPauseWaitsForThePeers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		links[1].setPaused(true)
		links[0].totalStall.Add(int64(time.Minute))
		result := beginRead(t, nodes[0])
		if len(result) > 0 {
			t.Fatalf("the read ended with %v before n2 had responded", <-result)
		}
		links[1].setPaused(false)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

func TestReadFailsOnANodeThatWasReplacedDuringAPause(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var nodes [2]*node.Node
		var links [2]*fakeLink
		var paused atomic.Bool
		resumed := make(chan struct{})
		nodes[0], links[0] = startMember(t, 0, nil, func(cfg *node.Config) {
			cfg.Clock.BeforeTimers = func() {
				if paused.Load() {
					<-resumed
				}
			}
		})
		nodes[1], links[1] = startMember(t, 1, nil)
		connectPair(t, nodes, links)
		paused.Store(true)
		links[1].setPaused(true)
		time.Sleep(3 * time.Second)
		if !nodes[1].Active().Here {
			t.Error("n2 has not taken over")
		}
		result := beginRead(t, nodes[0])
		close(resumed)
		nodes[0].Step(replica.LinkDown{Link: 1})
		links[0].setPaused(true)
		for i, n := range nodes {
			links[i].mu.Lock()
			links[i].queue = nil // the messages of the closed link
			links[i].mu.Unlock()
			n.Step(replica.LinkUp{Link: 1, Dialled: i == 1})
		}
		links[0].setPaused(false)
		links[1].setPaused(false)
		if err := <-result; !errors.Is(err, node.ErrNotActive) {
			t.Errorf("got %v", err)
		}
	})
}

func TestReadWaitsForASwitchoverOnlyAfterAPause(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		links[0].setPaused(true)
		nodes[0].Switchover("")
		if result := beginRead(t, nodes[0]); len(result) == 0 || <-result != nil {
			t.Error("a read was not confirmed during a switchover")
		}
		links[0].totalStall.Add(int64(time.Minute))
		result := beginRead(t, nodes[0])
		if len(result) > 0 {
			t.Fatalf("the read ended with %v before n2 had responded", <-result)
		}
		links[0].setPaused(false)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
