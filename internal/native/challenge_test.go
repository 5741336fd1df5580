package native

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/wire"
)

// olderConnection is a connection that was open while another node may have served its client.
type olderConnection struct {
	*client
	t         *testing.T
	f         *fixture
	takeovers atomic.Uint64
	imminent  atomic.Uint64 // takeovers that become known just after the next look
}

func (c *olderConnection) possibleTakeovers() uint64 {
	defer c.takeovers.Add(c.imminent.Swap(0))
	return c.takeovers.Load()
}

func withOlderConnection(t *testing.T, test func(*testing.T, *olderConnection)) {
	withFakeClock(t, func(t *testing.T) {
		c := &olderConnection{t: t, f: startFixture(t, inMemory)}
		c.f.srv.possibleTakeovers = c.possibleTakeovers // no race: there are no connections yet
		c.client = connectWithChallenges(c.f)
		test(t, c)
	})
}

func (c *olderConnection) acquireAfterTakeover() {
	c.takeovers.Add(1)
	c.send(withTicket(wire.Request{}))
	c.expectStatuses(wire.StatusPush)
}

func (c *olderConnection) answer() {
	c.send(wire.Request{Op: wire.OpPing, Flags: wire.FlagEcho, ID: 100})
}

func (c *olderConnection) expectStatuses(statuses ...wire.Status) {
	c.t.Helper()
	began := time.Now()
	for _, want := range statuses {
		if r := c.nextReply(); r.Status != want || time.Since(began) != 0 {
			c.t.Fatalf("got %v after %v, want %c", r, time.Since(began), want)
		}
	}
}

func (c *olderConnection) expectNoHolder() {
	c.t.Helper()
	synctest.Wait()
	if view, _, _ := c.f.srv.cfg.Node.View([]byte("k"), 1, 0); view.HoldersTotal > 0 {
		c.t.Fatalf("the key is held: %+v", view.Holders)
	}
}

func TestRequestsRunInOrderOnceTheChallengeIsAnswered(t *testing.T) {
	withOlderConnection(t, func(t *testing.T, c *olderConnection) {
		c.acquireAfterTakeover()
		c.send(wire.Request{Op: wire.OpAcquire, Flags: wire.FlagTry, ID: 2, Key: []byte("k")})
		c.answer()
		c.send(wire.Request{Op: wire.OpAcquire, ID: 3, Key: []byte("next")})
		c.expectStatuses(wire.StatusGranted, wire.StatusNotGranted, wire.StatusPong, wire.StatusGranted)
	})
}

// A grant would outlive a node that lost its role before it could withdraw it.
func TestAcquireDoesNotRunBeforeTheChallengeIsAnswered(t *testing.T) {
	withOlderConnection(t, func(t *testing.T, c *olderConnection) {
		c.acquireAfterTakeover()
		c.send(wire.Request{Op: wire.OpPing, ID: 2}) // as late as the acquire
		time.Sleep(time.Second)
		c.expectNoHolder()
		c.close()
		c.expectNoHolder()
	})
}

func TestReleaseBeforeAChallengedAcquire(t *testing.T) {
	releaseAndAcquire := func(c *olderConnection, takeovers *atomic.Uint64) {
		c.send(wire.Request{Op: wire.OpAcquire, ID: 1, Key: []byte("earlier")})
		token := c.nextReply().Token
		takeovers.Add(1)
		c.send(releaseRequest(2, "earlier", token), withTicket(wire.Request{}), wire.Request{Op: wire.OpCancel, ID: 3, Target: 9})
		c.expectNoHolder()
	}
	t.Run("runs at once", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			releaseAndAcquire(c, &c.takeovers)
			c.expectStatuses(wire.StatusReleased, wire.StatusPush)
		})
	})
	t.Run("keeps its order if the batch is refused", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			releaseAndAcquire(c, &c.imminent)
			c.answer()
			c.expectStatuses(wire.StatusPush, wire.StatusReleased, wire.StatusGranted, wire.StatusNone, wire.StatusPong)
		})
	})
}

// The relay can stall the answer too.
func TestAnswerFromBeforeAFurtherTakeoverIsNotEnough(t *testing.T) {
	withOlderConnection(t, func(t *testing.T, c *olderConnection) {
		c.acquireAfterTakeover()
		c.takeovers.Add(1)
		c.answer()
		c.expectStatuses(wire.StatusPush)
		c.expectNoHolder()
		c.answer()
		c.expectStatuses(wire.StatusGranted, wire.StatusPong, wire.StatusPong)
	})
}

func TestChallengeEndsBehindALongPipeline(t *testing.T) {
	withOlderConnection(t, func(t *testing.T, c *olderConnection) {
		c.acquireAfterTakeover()
		requests := c.f.srv.cfg.OutputLimit / 8 // they and their replies exceed the limit
		for i := range requests {
			c.send(wire.Request{Op: wire.OpPing, ID: uint32(2 + i)})
		}
		if r := c.nextReply(); r.Status != wire.StatusGranted {
			t.Errorf("got %v", r)
		}
		for range requests {
			c.nextReply()
		}
	})
}

func TestGrantToAnEarlierWaiterWaitsForTheClient(t *testing.T) {
	grantAfterTakeover := func(c *olderConnection) {
		holder := c.f.connectWithHello("holder")
		holder.send(wire.Request{Op: wire.OpAcquire, ID: 1, Key: []byte("k")})
		token := holder.nextReply().Token
		c.send(withTicket(wire.Request{}))
		synctest.Wait()
		c.takeovers.Add(1)
		holder.send(releaseRequest(2, "k", token))
		c.expectStatuses(wire.StatusPush)
	}
	t.Run("answered", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			grantAfterTakeover(c)
			c.send(wire.Request{Op: wire.OpAcquire, ID: 2, Key: []byte("next")})
			c.answer()
			c.expectStatuses(wire.StatusGranted, wire.StatusGranted, wire.StatusPong)
		})
	})
	t.Run("behind a long pipeline", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			grantAfterTakeover(c)
			requests := c.f.srv.cfg.OutputLimit / 8
			for i := range requests {
				c.send(wire.Request{Op: wire.OpPing, ID: uint32(2 + i)})
			}
			for range requests + 1 {
				c.nextReply()
			}
		})
	})
	t.Run("answered before a further takeover", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			grantAfterTakeover(c)
			c.takeovers.Add(1)
			c.answer()
			c.expectStatuses(wire.StatusPush)
			c.answer()
			c.expectStatuses(wire.StatusGranted, wire.StatusPong, wire.StatusPong)
		})
	})
	t.Run("closed", func(t *testing.T) {
		withOlderConnection(t, func(t *testing.T, c *olderConnection) {
			grantAfterTakeover(c)
			c.close()
			expectFreeAfterGrace(t, c.f)
		})
	})
}

func TestConnectionToTheActiveNodeIsNotChallenged(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		c := connectWithChallenges(startFixture(t, inMemory))
		c.send(withTicket(wire.Request{}))
		if r := c.nextReply(); r.Status != wire.StatusGranted {
			t.Errorf("got %v", r)
		}
	})
}

func connectWithChallenges(f *fixture) *client {
	c := f.connect("c")
	c.send(wire.Request{Op: wire.OpHello, Version: wire.Version, Options: wire.OptionChallenge})
	c.nextReply()
	return c
}
