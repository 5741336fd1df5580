package locks

import (
	"testing"
	"time"
)

// One node has granted a key, but the response was lost. The client gives its ticket up at the other
// node, which does not know it. Whichever node merges, the grant must not keep the key.
func TestMergeEndsTheGrantOfAnAbandonedTicket(t *testing.T) {
	key, ticket := []byte("jobs"), Ticket{1}
	for name, tc := range map[string]struct {
		change func(lookup *Command)
		kept   bool
	}{
		"given up":         {func(*Command) {}, false},
		"only looked up":   {func(c *Command) { c.Abandon = false }, true},
		"another ticket":   {func(c *Command) { c.Ticket = Ticket{2} }, true},
		"another key":      {func(c *Command) { c.Key = []byte("other") }, true},
		"another identity": {func(c *Command) { c.Origin = bob }, true},
	} {
		for _, granterMerges := range []bool{false, true} {
			cfg := DefaultConfig()
			cfg.KeepTombstones = true
			granter := New(cfg)
			cfg.Seed++
			asked := New(cfg)
			grant := Event{Kind: EventGrant, Key: key, Ticket: ticket, Token: 8, Slots: 1, Lease: time.Hour, Origin: ann}
			lookup := Command{Op: OpAcquire, Key: key, Ticket: ticket, Flags: Try | Retry, FindOnly: true, Abandon: true, Origin: ann}
			tc.change(&lookup)
			granter.Apply(1, &grant)
			asked.Do(1, &lookup, new(Effects))

			table, other := asked, granter
			if granterMerges {
				table, other = granter, asked
			}
			offer := New(table.cfg)
			loadChunks(offer, other.SnapshotForMerge, 1)
			table.Merge(2, offer, new(Effects))
			if kept := table.Stats().Held == 1; kept != tc.kept {
				t.Errorf("%s, merged by the granting node %v: the grant is kept: %v", name, granterMerges, kept)
			}
		}
	}
}

func TestMergeDoesNotImportTheWaiterOfAnAbandonedTicket(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	table, queued, offer := New(cfg), New(cfg), New(cfg)
	key := []byte("jobs")
	for _, ticket := range []Ticket{{1}, {2}, {3}} {
		queued.Do(1, &Command{Op: OpAcquire, Key: key, Ticket: ticket}, new(Effects))
	}
	table.Do(1, &Command{Op: OpAcquire, Key: key, Ticket: Ticket{2}, Flags: Try | Retry, FindOnly: true, Abandon: true}, new(Effects))
	loadChunks(offer, queued.SnapshotForMerge, 1)
	table.Merge(2, offer, new(Effects))
	if got := table.Stats(); got.Held != 1 || got.Waiters != 1 {
		t.Errorf("want the holder and one waiter: %+v", got)
	}
}

// The waiter's connection may only seem open. If it is open, its request needs a response.
func TestMergeCancelsTheWaiterOfAnAbandonedTicket(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	table, asked, offer := New(cfg), New(cfg), New(cfg)
	key, ticket := []byte("jobs"), Ticket{1}
	for _, c := range []Command{
		{Op: OpAttach, Session: 1},
		{Op: OpAcquire, Session: 1, Key: key},
		{Op: OpAcquire, Session: 1, Key: key, Ticket: ticket, Ref: 7},
	} {
		table.Do(1, &c, new(Effects))
	}
	asked.Do(1, &Command{Op: OpAcquire, Key: key, Ticket: ticket, Flags: Try | Retry, FindOnly: true, Abandon: true}, new(Effects))
	loadChunks(offer, asked.SnapshotForMerge, 1)
	var fx Effects
	table.Merge(2, offer, &fx)
	if got := table.Stats(); got.Held != 1 || got.Waiters != 0 {
		t.Errorf("want only the holder: %+v", got)
	}
	if len(fx.Replies) != 1 || fx.Replies[0].Code != Cancelled || fx.Replies[0].Ref != 7 {
		t.Errorf("want the waiter's request cancelled: %+v", fx.Replies)
	}
}
