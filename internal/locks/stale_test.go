package locks

import (
	"testing"
	"time"
)

func TestMergeOfAStaleState(t *testing.T) {
	grant := func(token Token, flags Flags, slots uint16) Event {
		return Event{Kind: EventGrant, Key: []byte("jobs"), Token: token, Flags: flags, Slots: slots, Lease: time.Minute}
	}
	otherKey := grant(24, 0, 1)
	otherKey.Key = []byte("other")
	for _, c := range []struct {
		name          string
		remote, ended Event
		restored      bool
	}{
		{"a later grant has ended", grant(16, 0, 1), grant(24, 0, 1), false},
		{"a later reader has left", grant(16, 0, 1), grant(24, Shared, 1), false},
		{"a reader, and a later writer has left", grant(16, Shared, 1), grant(24, 0, 1), false},
		{"a bound grant has expired", grant(16, Bound, 1), grant(16, Bound, 1), false},
		{"an earlier grant has ended", grant(16, 0, 1), grant(8, 0, 1), true},
		{"another key's grant has ended", grant(16, 0, 1), otherKey, true},
		{"two readers", grant(16, Shared, 1), grant(24, Shared, 1), true},
		{"two holders of a semaphore", grant(16, 0, 2), grant(24, Bound, 2), true},
		{"a lease that the other node may have extended", grant(16, 0, 1), grant(16, 0, 1), true},
	} {
		for _, stale := range []bool{true, false} {
			cfg := DefaultConfig()
			cfg.KeepTombstones, cfg.KeepEndedGrants = true, true
			table, other, fx := New(cfg), New(cfg), Effects{}
			other.Apply(1, &c.remote)
			table.Apply(1, &c.ended)
			table.Apply(1, &Event{Kind: EventEnd, Key: c.ended.Key, Token: c.ended.Token, Reason: ByExpiry})
			m := table.BeginMerge(2, other, &fx)
			if stale {
				m.AssumeStale()
			}
			for m.Next(2, 0, &fx) {
			}
			if restored := table.Stats().Held == 1; restored != (c.restored || !stale) {
				t.Errorf("%s (stale: %v): restored: %v", c.name, stale, restored)
			}
		}
	}
}

func TestEndedGrantsAreTrimmedWithTheTombstones(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones, cfg.KeepEndedGrants = true, true
	table := New(cfg)
	for _, token := range []Token{8, 16} {
		table.Apply(1, &Event{Kind: EventGrant, Key: []byte("jobs"), Token: token, Slots: 1, Lease: time.Minute})
		table.Apply(1, &Event{Kind: EventEnd, Key: []byte("jobs"), Token: token, Reason: ByRelease})
	}
	if table.TrimTombstones(2, &Effects{}); table.endedGrants.count != 1 || table.endedGrants.at(0).token != 16 {
		t.Errorf("%d are left, want only the last", table.endedGrants.count)
	}
}
