package native

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
	"holdfast/wire"
)

func holdersRequest(id int, key string, after uint64) wire.Request {
	return wire.Request{Op: wire.OpHolders, ID: uint32(id), Key: []byte(key), After: after, WaitMS: 60_000}
}

// One change can answer many requests at once. That must neither fill the node's memory nor close
// the connection, which would end the client's bound locks.
func TestLongAnswersWaitForTheReader(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		holder := f.connectWithHello("holder")
		for id := range uint32(40) {
			r := acquireRequest(id+1, "k")
			r.Flags, r.Value = wire.FlagShared|wire.FlagValue, bytes.Repeat([]byte("v"), wire.MaxValueBytes)
			holder.send(r)
			holder.nextReply()
		}
		const requests = 20
		c, startReading := f.connectWithoutReading("follower")
		for id := range requests {
			c.send(holdersRequest(id+1, "k", 0))
			time.Sleep(time.Second)
		}
		f.eachConn(func(c *conn) {
			if c.out.size > 2*40*wire.MaxValueBytes {
				t.Errorf("%d bytes are buffered: more than one answer", c.out.size)
			}
		})
		startReading()
		synctest.Wait()
		answers := 0
		for _, r := range c.takeReplies() {
			if r.Op == wire.OpHolders && r.Status == wire.StatusHolders && r.Total == 40 {
				answers++
			}
		}
		if answers != requests {
			t.Errorf("%d answers to %d requests", answers, requests)
		}
	})
}

// At the limit, only a request that would have to wait is refused, so repeating it still follows the key.
func TestWaitingQueriesDoNotBlockOthers(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		c := startFixture(t, inMemory).connectWithHello("follower")
		const free, outdated = 1, 3 // cursors
		for id := range node.MaxWaitsPerConnection {
			c.send(holdersRequest(id+1, "k", free))
		}
		for after, want := range map[uint64]wire.Status{0: wire.StatusHolders, outdated: wire.StatusHolders, free: wire.StatusError} {
			c.send(holdersRequest(9999, "k", after))
			if r := c.nextReply(); r.ID != 9999 || r.Status != want || want == wire.StatusError && r.Code != wire.CodeLimit {
				t.Errorf("after=%d: %v", after, r)
			}
		}
	})
}
