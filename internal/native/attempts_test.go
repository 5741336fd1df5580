package native

import (
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

// A relay that stalls can pass on an acquire after its client has repeated it elsewhere and released
// the lock. That copy must not take the key, but a program may still reuse a ticket of its own.
func TestLateAcquire(t *testing.T) {
	first, repeat := wire.Request{}, wire.Request{Flags: wire.FlagRetry}
	numbered := func(n uint64) wire.Request { return wire.Request{Flags: wire.FlagRetry, Attempt: n} }
	for name, c := range map[string]struct {
		served, late wire.Request
		want         wire.Status
		after        time.Duration
	}{
		"the first request":                    {numbered(2), first, wire.StatusCancelled, 0},
		"an earlier repeat":                    {numbered(7), numbered(5), wire.StatusCancelled, 0},
		"a duplicate of the repeat":            {numbered(7), numbered(7), wire.StatusCancelled, 0},
		"a reattachment":                       {first, numbered(wire.AttemptFindOnly), wire.StatusNotGranted, 0},
		"the lookup of an abandoned ticket":    {first, numbered(wire.AttemptLast), wire.StatusNotGranted, 0},
		"a later repeat":                       {numbered(5), numbered(7), wire.StatusGranted, 0},
		"a ticket reused with RETRY":           {repeat, repeat, wire.StatusGranted, 0},
		"a ticket reused without RETRY":        {first, first, wire.StatusGranted, 0},
		"the first request of an older client": {repeat, first, wire.StatusGranted, node.LateAcquireDelay},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				relayed := takeAndRelease(t, c.served).connectWithHello("relayed")
				began := time.Now()
				relayed.send(withTicket(c.late))
				if r := relayed.nextReply(); r.Status != c.want || r.Replaced != (c.want == wire.StatusCancelled) || time.Since(began) != c.after {
					t.Errorf("got %v after %v", r, time.Since(began))
				}
			})
		})
	}
}

func TestAcquireAfterTheLastAttemptIsLate(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory)
		c := f.connectWithHello("c")
		c.send(withTicket(wire.Request{Flags: wire.FlagRetry, Attempt: wire.AttemptLast}))
		c.send(withTicket(wire.Request{Flags: wire.FlagRetry, Attempt: 1 << 60}))
		if lookup, late := c.nextReply(), c.nextReply(); lookup.Status != wire.StatusNotGranted || !late.Replaced {
			t.Errorf("got %v and %v", lookup, late)
		}
	})
}

func TestLateAcquireOfAnOlderClientIsWithdrawn(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := takeAndRelease(t, wire.Request{Flags: wire.FlagRetry})
		relayed := f.connectWithHello("relayed")
		relayed.send(withTicket(wire.Request{}))
		time.Sleep(100 * time.Millisecond)
		relayed.close()
		expectFreeAfterGrace(t, f)
	})
}

func expectFreeAfterGrace(t *testing.T, f *fixture) {
	time.Sleep(locks.DefaultConfig().ReattachGrace + time.Millisecond)
	other := f.connectWithHello("other")
	other.send(wire.Request{Op: wire.OpAcquire, Flags: wire.FlagTry, ID: 1, Key: []byte("k")})
	if r := other.nextReply(); r.Status != wire.StatusGranted {
		t.Errorf("after the grace, another client got %v", r)
	}
}

func TestDelayedGrantIsSentBeforeAShutdown(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := takeAndRelease(t, wire.Request{Flags: wire.FlagRetry})
		c := f.connectWithHello("again")
		c.send(withTicket(wire.Request{}))
		time.Sleep(100 * time.Millisecond)
		go f.srv.Shutdown(t.Context())
		if r := c.nextReply(); r.Status != wire.StatusGranted {
			t.Errorf("got %v", r)
		}
	})
}

func withTicket(r wire.Request) wire.Request {
	r.Op, r.ID, r.Key, r.Ticket = wire.OpAcquire, 1, []byte("k"), wire.Ticket{1}
	return r
}

// takeAndRelease returns a node that has granted acquire, and whose client has released the lock.
func takeAndRelease(t *testing.T, acquire wire.Request) *fixture {
	f := startFixture(t, inMemory)
	direct := f.connectWithHello("direct")
	direct.send(withTicket(acquire))
	direct.send(releaseRequest(2, "k", direct.nextReply().Token))
	if r := direct.nextReply(); r.Status != wire.StatusReleased {
		t.Fatal(r)
	}
	return f
}
