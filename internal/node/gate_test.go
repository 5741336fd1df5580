package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// With ack and a journal that is synced first, neither the standby nor the journal alone releases a reply.
func TestReplyWaitsForStandbyAndJournal(t *testing.T) {
	for name, last := range map[string]int{"standby last": 0, "journal last": 1} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				ack := func(m *replica.Config) { m.Ack = true }
				j := new(notes)
				var nodes [2]*node.Node
				var cables [2]*cable
				nodes[0], cables[0] = member(t, 0, ack, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
				nodes[1], cables[1] = member(t, 1, ack)
				connect(t, nodes, cables)
				var x box
				s := nodes[0].Open(locks.Origin{}, &x)
				defer s.Close()
				cables[0].hold(true)
				s.Do([]locks.Command{acquire("k", 1, time.Hour)})

				confirm := [2]func(){func() { cables[0].hold(false) }, func() { nodes[0].Kept(j.last()) }}
				confirm[1-last]()
				synctest.Wait()
				want(t, &x)
				confirm[last]()
				synctest.Wait()
				want(t, &x, "1 granted k")
			})
		})
	}
}

// With async a handoff is answered once it is written to the link, or the link has
// turned out to be stalled. It never waits for the standby itself.
func TestAsyncHandoffWaitsForTheLink(t *testing.T) {
	for _, c := range []struct{ write, answered time.Duration }{
		{5 * time.Millisecond, 10 * time.Millisecond},
		{400 * time.Millisecond, 100 * time.Millisecond},
	} {
		inBubble(t, func(t *testing.T) {
			nodes, cables := pair(t, nil)
			var x box
			s := nodes[0].Open(locks.Origin{}, &x)
			defer s.Close()
			cables[0].hold(true)
			cables[0].slow.Store(int64(c.write))
			s.Do([]locks.Command{ticketed("k", 1, 'x')})
			token := x.token(t)
			s.Do([]locks.Command{ticketed("k", 2, 'y')})
			want(t, &x, "1 granted k", "2 queued k")

			s.Do([]locks.Command{{Op: locks.OpRelease, Ref: 3, Key: []byte("k"), Token: token}})
			synctest.Wait()
			want(t, &x)
			time.Sleep(c.answered)
			synctest.Wait()
			want(t, &x, "3 released k", "2 granted k")
		})
	}
}
