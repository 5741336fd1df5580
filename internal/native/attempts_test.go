package native

import (
	"testing"

	"holdfast/wire"
)

// A relay that stalls can pass on an acquire after its client has repeated it elsewhere and released
// the lock. That copy must not take the key, but a program may still reuse a ticket of its own.
func TestLateAcquire(t *testing.T) {
	first, repeat := wire.Request{}, wire.Request{Flags: wire.FlagRetry}
	numbered := func(n uint64) wire.Request { return wire.Request{Flags: wire.FlagRetry, Attempt: n} }
	for name, c := range map[string]struct {
		served, late wire.Request
		refused      bool
	}{
		"the first request":                    {numbered(2), first, true},
		"the first request of an older client": {repeat, first, true},
		"an earlier repeat":                    {numbered(7), numbered(5), true},
		"a duplicate of the repeat":            {numbered(7), numbered(7), true},
		"a later repeat":                       {numbered(5), numbered(7), false},
		"a ticket reused with RETRY":           {repeat, repeat, false},
		"a ticket reused without RETRY":        {first, first, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				f := startFixture(t, inMemory)
				direct, relayed := f.connectWithHello("direct"), f.connectWithHello("relayed")
				acquire := func(on *client, r wire.Request) wire.Reply {
					r.Op, r.ID, r.Key, r.Ticket = wire.OpAcquire, 1, []byte("k"), wire.Ticket{1}
					on.send(r)
					return on.nextReply()
				}
				direct.send(releaseRequest(2, "k", acquire(direct, c.served).Token))
				if r := direct.nextReply(); r.Status != wire.StatusReleased {
					t.Fatal(r)
				}
				r := acquire(relayed, c.late)
				if r.Replaced != c.refused || (r.Status == wire.StatusGranted) == c.refused {
					t.Fatalf("got %v, want refused = %v", r, c.refused)
				}
				if c.refused && c.served.Attempt == 0 { // it may have been a reused ticket after all
					if r := acquire(relayed, first); r.Status != wire.StatusGranted {
						t.Errorf("the next request got %v", r)
					}
				}
			})
		})
	}
}
