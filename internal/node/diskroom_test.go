package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

var (
	roomForOneKey = replica.DiskRoom{StateBytes: 130}
	ampleRoom     = replica.DiskRoom{StateBytes: 1 << 30}
	filledDisk    = replica.DiskRoom{StateBytes: 1, Crowded: true}
)

// expectAcquire lets the heartbeats pass, and checks the outcome of an acquire and the health line.
func expectAcquire(t *testing.T, n *node.Node, key string, want locks.Code, health string) {
	t.Helper()
	time.Sleep(time.Second)
	var x recordingSink
	s := n.Open(locks.Origin{}, &x)
	defer s.Close()
	s.Do([]locks.Command{acquireCommand(key, 1, time.Hour)})
	time.Sleep(time.Second)
	synctest.Wait()
	wantReplies(t, &x, "1 "+want.String()+" "+key)
	if _, cluster := n.Observe(); cluster.Health().Detail != health {
		t.Errorf("after %s the health line is %q, want %q", key, cluster.Health().Detail, health)
	}
}

func TestDiskLimitFollowsTheRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const full = "n1 refuses new keys and waiters, because the disk of n1 has no room for more locks."
		n := startNode(t, nil)
		n.SetDiskRoom(roomForOneKey)
		expectAcquire(t, n, "a", locks.Granted, full)
		expectAcquire(t, n, "b", locks.LimitDisk, full)
		n.SetDiskRoom(ampleRoom)
		expectAcquire(t, n, "c", locks.Granted, "")
	})
}

func TestSmallStandbyDiskLimitsTheClusterUnlessItWasFilled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const standbyFull = "n2 has no room for more locks on its disk."
		const full = "n1 refuses new keys and waiters, because the disk of n2 has no room for more locks; " + standbyFull
		nodes, _ := startPair(t, nil)
		nodes[1].SetDiskRoom(roomForOneKey)
		expectAcquire(t, nodes[0], "a", locks.Granted, full)
		expectAcquire(t, nodes[0], "b", locks.LimitDisk, full)
		nodes[1].SetDiskRoom(filledDisk)
		expectAcquire(t, nodes[0], "c", locks.Granted, standbyFull)
	})
}

func TestActiveNodeLeavesAFilledDiskUntilItHasRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, func(c *replica.Config) { c.FailbackDelay = 2 * time.Second })
		nodes[0].SetDiskRoom(filledDisk)
		expectAcquire(t, nodes[1], "a", locks.Granted, "n1 has no room for more locks on its disk.")
		_, epoch := nodes[1].RoleAndEpoch()
		time.Sleep(time.Minute)
		if _, later := nodes[1].RoleAndEpoch(); later != epoch {
			t.Error("there was a failback to the full disk")
		}
		nodes[0].SetDiskRoom(ampleRoom)
		expectAcquire(t, nodes[0], "b", locks.Granted, "")
	})
}

// A Raft node exits on a full disk, so its last report must not become a limit when the state shrinks.
func TestFilledStandbyDiskIsIgnoredUntilItsNextReport(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, nil)
		s := nodes[0].Open(locks.Origin{}, new(recordingSink))
		defer s.Close()
		acquire := func(keys string, lease time.Duration) {
			for _, key := range keys {
				s.Do([]locks.Command{acquireCommand(string(key), 1, lease)})
			}
			time.Sleep(time.Second)
		}
		acquire("stuvwxyz", 3*time.Second)
		nodes[1].SetDiskRoom(replica.DiskRoom{StateBytes: 400}) // for five keys
		time.Sleep(5 * time.Second)
		acquire("abcde", time.Hour)
		expectAcquire(t, nodes[0], "f", locks.Granted, "n2 has no room for more locks on its disk.")
	})
}

func TestActiveNodeStaysIfNoStandbyHasRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, nil)
		_, epoch := nodes[0].RoleAndEpoch()
		nodes[1].SetDiskRoom(filledDisk)
		time.Sleep(time.Second)
		nodes[0].SetDiskRoom(filledDisk)
		time.Sleep(2 * time.Second)
		if _, later := nodes[0].RoleAndEpoch(); later != epoch {
			t.Error("there was a switchover to another full disk")
		}
	})
}
