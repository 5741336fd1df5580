package node_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// A refused release must not be marked InDoubt, or its client would miss that the lock was lost.
func TestOnlyUncommittedSuccessesAreInDoubt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
		var x recordingSink
		s := n.Open(locks.Origin{}, &x)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("a", 1, time.Minute)})
		n.OnDurable(j.lastPosition())
		key, token := []byte("a"), x.lastGrantToken(t)
		x.takeLines()
		s.Do([]locks.Command{
			acquireCommand("b", 2, time.Minute),
			{Op: locks.OpExtend, Ref: 3, Key: key, Token: token},
			{Op: locks.OpRelease, Ref: 4, Key: key, Token: token},
			{Op: locks.OpRelease, Ref: 5, Key: key, Token: token},
			{Op: locks.OpAddResources, Ref: 6, Key: []byte("pool"), Resources: []string{"phone"}},
		})
		n.OnJournalError(errors.New("no space"))
		s.Do([]locks.Command{acquireCommand("c", 7, time.Minute)})
		for _, r := range x.replies {
			if r.InDoubt != slices.Contains([]uint64{2, 3, 4, 6}, r.Ref) {
				t.Errorf("reply %d: InDoubt = %v", r.Ref, r.InDoubt)
			}
		}
		wantReplies(t, &x, "2 moved b", "3 moved a", "4 moved a", "5 moved a", "6 moved pool", "0 moved ", "7 moved c")
	})
}
