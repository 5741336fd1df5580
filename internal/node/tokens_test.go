package node_test

import (
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

const tokensPerSecond = 16_000_000

func hasJumped(n *node.Node) bool {
	select {
	case <-n.TokenJumped():
		return true
	default:
		return false
	}
}

// The mark is ahead of the clock, of the table's tokens and of those that only the engine knows.
func TestMarkAheadFollowsTheHighestSource(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		wantMark := func(source string, n *node.Node, from locks.Token) {
			if ahead := int64(n.MarkAhead(time.Second) - from); ahead <= tokensPerSecond || ahead > tokensPerSecond+100 {
				t.Errorf("the mark is %d above %s; want a second's worth", ahead, source)
			}
		}
		n := startNode(t, nil)
		start := n.Status().Epoch
		time.Sleep(time.Minute)
		wantMark("the clock", n, start+60*tokensPerSecond-16)

		future := start + 3600*tokensPerSecond
		n.Inspect(func(_ *replica.Machine, table *locks.Table) { table.ObserveToken(future) })
		wantMark("the table's highest token", n, future)

		joining, _ := startMember(t, 1, nil, func(c *node.Config) { c.TokenMark = future })
		wantMark("the engine's highest token", joining, future)
	})
}

func TestTokenJumpIsSignalled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		n.Step(replica.Tick{})
		hasJumped(n) // from zero
		for _, rise := range []locks.Token{0, tokensPerSecond - 16, tokensPerSecond - 16, tokensPerSecond + 16, 0} {
			n.Inspect(func(_ *replica.Machine, table *locks.Table) { table.ObserveToken(table.Stats().Highest + rise) })
			n.Step(replica.Tick{})
			if got := hasJumped(n); got != (rise > tokensPerSecond) {
				t.Errorf("a rise of %d: signalled %v", rise, got)
			}
		}

		joining, _ := startMember(t, 1, nil, func(c *node.Config) { c.TokenMark = n.Status().Epoch })
		if joining.Step(replica.Tick{}); !hasJumped(joining) {
			t.Error("a token that only the engine knows is not signalled")
		}
	})
}

// Only a node with peers in priority mode follows the clock past its mark.
func TestWhichNodesFollowTheClockPastTheMark(t *testing.T) {
	for _, names := range [][]string{{"n1"}, {"n1", "n2"}} {
		inBubble(t, func(t *testing.T) {
			n, _ := startMember(t, 0, func(c *replica.Config) { c.Names = names })
			mark := n.MarkAhead(2 * time.Second)
			n.MarkStored(mark)
			time.Sleep(time.Minute)
			var x recordingSink
			s := n.Open(locks.Origin{}, &x)
			defer s.Close()
			s.Do([]locks.Command{acquireCommand("k", 1, 0)})
			if token := x.lastGrantToken(t); (token > mark) != (len(names) > 1) {
				t.Errorf("the peers %v: token %d a minute after the mark %d", names, token, mark)
			}
		})
	}
}
