package locks_test

import (
	"slices"
	"testing"
	"time"

	. "holdfast/internal/locks"
)

func TestLiveness(t *testing.T) {
	c, key := newFixture(t, DefaultConfig(), 2), []byte("k")
	expect := func(want Liveness) {
		t.Helper()
		if got := c.View(c.now, key, 1, 0).Holders[0].Liveness; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	token := c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(0), Key: key}).Token
	expect(Liveness{Extended: Never, Connection: Connected})
	c.do(Command{Op: OpDetach, Session: clientSession(0)})
	expect(Liveness{Extended: Never, Connection: Disconnected})
	c.now = c.now.Add(3 * time.Second)
	c.expectCode(Extended, Command{Op: OpExtend, Session: clientSession(1), Key: key, Token: token, Lease: time.Hour})
	expect(Liveness{Extended: c.now, Connection: Connected})

	key = []byte("by-http")
	c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(1), Key: key, Origin: &Origin{Transport: "http"}})
	expect(Liveness{Extended: Never, Connection: NoConnection})

	key = []byte("k")
	c.StepDown(&c.fx)
	c.do(Command{Op: OpDetach, Session: clientSession(1)}) // the client moves to the new active node
	expect(Liveness{Extended: c.now, Connection: NoConnection})

	c.Activate(c.now, 0, &c.fx)
	c.expectCode(Extended, Command{Op: OpExtend, Session: clientSession(0), Key: key, Token: token, Lease: time.Hour})
	expect(Liveness{Extended: c.now, Connection: Disconnected}) // an active node knows again
}

func TestSnapshotKeepsWaitAndHoldTimes(t *testing.T) {
	c, key := newFixture(t, DefaultConfig(), 1), []byte("k")
	first := c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(0), Key: key}).Token
	c.expectCode(Queued, Command{Op: OpAcquire, Session: clientSession(0), Key: key})
	c.now = c.now.Add(2 * time.Second)
	second := c.do(Command{Op: OpRelease, Session: clientSession(0), Key: key, Token: first})[1].Token
	if waited := c.View(c.now, key, 1, 0).Holders[0].Waited; waited != 2*time.Second {
		t.Errorf("the holder waited %v, want 2 s", waited)
	}
	c.Snapshot(c.now.Add(7*time.Second), 0, 100, &c.fx)

	var got Ending
	follower := New(DefaultConfig())
	follower.OnEnd(func(e *Ending) { got = *e })
	for i := range c.fx.Events {
		follower.Apply(0, &c.fx.Events[i])
	}
	follower.Apply(Time(time.Second), &Event{Kind: EventEnd, Key: key, Token: second, Reason: ByRelease})
	if got.Token != second || got.Waited != 2*time.Second || got.Held != 8*time.Second {
		t.Errorf("got %+v, want a wait of 2 s and a hold of 8 s", got)
	}
}

func TestScansSkipReleasedLocks(t *testing.T) {
	c, key := newFixture(t, DefaultConfig(), 1), []byte("k")
	token := c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(0), Key: key}).Token
	c.expectCode(Released, Command{Op: OpRelease, Session: clientSession(0), Key: key, Token: token})
	c.ScanGrants(0, func(Session) { t.Error("ScanGrants reports it") })
	c.ScanClaims(0, "crowd", func([]byte, Claim) { t.Error("ScanClaims reports it") })
}

func TestMergeReportsTheSupersededHoldOfEitherSide(t *testing.T) {
	for merger := range 2 {
		var sides [2]*fixture
		var tokens [2]Token
		for i := range sides {
			cfg := DefaultConfig()
			cfg.Rank, cfg.KeepTombstones = uint8(i), true
			sides[i] = newFixture(t, cfg, 1)
			tokens[i] = sides[i].expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(0), Key: []byte("k")}).Token
		}
		var got []Ending
		c := sides[merger]
		c.OnEnd(func(e *Ending) { got = append(got, *e) })
		for m := c.BeginMerge(c.now, sides[1-merger].Table, &c.fx); m.Next(c.now, 100, &c.fx); {
		}
		if len(got) != 1 || got[0].Token != tokens[0] || got[0].Reason != BySupersede {
			t.Errorf("side %d reports %+v, want token %d superseded", merger, got, tokens[0])
		}
	}
}

func TestLimitedViewListsTheLowestTokens(t *testing.T) {
	var fx Effects
	table, key := New(DefaultConfig()), []byte("k")
	table.Activate(0, 0, &fx)
	table.Do(0, &Command{Op: OpAttach, Session: 1, Origin: new(Origin)}, &fx)
	const holders = 50
	for i := range holders { // the leases shuffle the holders' heap
		table.Do(0, &Command{Op: OpAcquire, Session: 1, Key: key, Flags: Shared, Lease: time.Duration(1+i*37%holders) * time.Second}, &fx)
	}
	all := table.View(0, key, holders, 0)
	for limit := 1; limit < holders; limit++ {
		if v := table.View(0, key, limit, 0); v.Cursor != all.Cursor || !slices.Equal(v.Holders, all.Holders[:limit]) {
			t.Errorf("limit %d: %+v", limit, v)
		}
	}
}
