package metrics_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

func TestLongestWaitLeavesOutElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC))) // tokens need a recent clock
		n := newTestNode(t, func(c *node.Config) {
			c.Clock, c.LongWaitPrefixes, c.Table.MaxLease = nil, []string{"leader/"}, 48*time.Hour
		})
		contend := func(key string) locks.Token {
			token := n.do(locks.Command{Op: locks.OpAcquire, Key: []byte(key), Lease: 48 * time.Hour}).Token
			n.acquire(key)
			return token
		}
		expect := func(after time.Duration, want float64) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got, found := n.scrape(t)["longest_wait_seconds"]; !found || got != want {
				t.Errorf("the longest wait is %v s, want %v", got, want)
			}
		}
		contend("leader/scheduler")
		time.Sleep(24 * time.Hour)
		go n.WatchQueues(t.Context())
		expect(time.Second, 0)
		token := contend("deploy")
		expect(time.Minute, 60)
		n.do(locks.Command{Op: locks.OpRelease, Key: []byte("deploy"), Token: token})
		expect(time.Second, 0)
	})
}
