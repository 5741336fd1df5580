package locks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestMergeIsSymmetric lets two copies of a table diverge, and merges each into the other. Both
// must end up with the same grants, a standby must be able to apply the merge's events, and a
// second merge must produce none.
func TestMergeIsSymmetric(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 11))
		a, b := divergedTables(rnd, seed)
		now := max(a.now, b.now)
		var held [2][]Token
		for i, pair := range [2][2]*randomWorkload{{a, b}, {b, a}} {
			table, other := cloneTable(pair[0].table, now, pair[0].table.cfg), cloneTable(pair[1].table, now, pair[0].table.cfg)
			issued := max(table.tokenCounter, other.tokenCounter)
			follower, fx := cloneTable(table, now, a.table.cfg), Effects{}
			fx.Recorder = &fx
			table.Merge(now, other, &fx)
			if err := table.Check(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for i := range fx.Events {
				if !follower.Apply(now, &fx.Events[i]) {
					t.Fatalf("seed %d: the follower refused %+v", seed, fx.Events[i])
				}
			}
			if got, want := formatReplicated(follower, now), formatReplicated(table, now); got != want || follower.Sum() != table.Sum() {
				t.Fatalf("seed %d: the follower has\n%swant\n%s", seed, got, want)
			}
			fx.Reset()
			if table.Merge(now, other, &fx); len(fx.Events) != 0 {
				t.Fatalf("seed %d: merging again: %+v", seed, fx.Events)
			}
			held[i] = tokensUpTo(table, issued)
		}
		if !slices.Equal(held[0], held[1]) {
			t.Fatalf("seed %d: one way %d stand, the other way %d", seed, held[0], held[1])
		}
	}
}

// An incremental merge gives the same result as a single call. A merge that is abandoned halfway
// and restarted keeps the same grants.
func TestIncrementalMerge(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 12))
		a, b := divergedTables(rnd, seed)
		now := max(a.now, b.now)
		whole, pieces, twice := cloneTable(a.table, now, a.table.cfg), cloneTable(a.table, now, a.table.cfg), cloneTable(a.table, now, a.table.cfg)
		other := cloneTable(b.table, now, a.table.cfg)
		issued := max(whole.tokenCounter, other.tokenCounter)
		var fx Effects
		whole.Merge(now, other, &fx)
		for m := pieces.BeginMerge(now, other, &fx); m.Next(now, 1, &fx); {
		}
		if got, want := formatReplicated(pieces, now), formatReplicated(whole, now); got != want {
			t.Fatalf("seed %d: in pieces there is\n%swant\n%s", seed, got, want)
		}
		m := twice.BeginMerge(now, other, &fx)
		for range rnd.IntN(12) {
			if !m.Next(now, 1, &fx) {
				break
			}
		}
		if err := twice.Check(); err != nil {
			t.Fatalf("seed %d: half of a merge: %v", seed, err)
		}
		twice.Merge(now, other, &fx)
		if got, want := tokensUpTo(twice, issued), tokensUpTo(whole, issued); !slices.Equal(got, want) {
			t.Fatalf("seed %d: begun anew, %v stand, want %v", seed, got, want)
		}
	}
}

// divergedTables runs a random workload, copies the table to a second node, and then runs both
// independently.
func divergedTables(rnd *rand.Rand, seed uint64) (a, b *randomWorkload) {
	a = newRandomWorkload(seed)
	for range 60 {
		a.step(rnd)
	}
	b = newRandomWorkload(seed + 1)
	b.table.cfg.Rank, b.now = 1, a.now
	loadSnapshot(b.table, a.table, a.now)
	b.grants = slices.Clone(a.grants)
	b.lastRef = a.lastRef
	for _, w := range []*randomWorkload{a, b} {
		w.table.Activate(w.now, 0, &w.fx)
		w.now = w.now.Add(promotionGrace)
		w.table.Advance(w.now, 0, &w.fx)
		for range rnd.IntN(40) {
			w.step(rnd)
		}
	}
	for _, w := range []*randomWorkload{a, b} { // expire everything now, because a handoff during the merge would issue new tokens
		w.now = max(a.now, b.now)
		w.table.Advance(w.now, 0, &w.fx)
	}
	return a, b
}

// A release that got NotHolder on the other node ends the grant in a merge. An extend that got
// NotHolder does not, because the client may have missed the response.
func TestMergeAfterNotHolderOnTheOtherNode(t *testing.T) {
	for op, stays := range map[Op]bool{OpRelease: false, OpExtend: true} {
		a, b := newRandomWorkload(1), newRandomWorkload(2)
		a.table.Do(0, &Command{Op: OpAcquire, Session: 1, Key: []byte("jobs")}, &a.fx)
		token := a.fx.Replies[len(a.fx.Replies)-1].Token
		b.table.Do(0, &Command{Op: op, Session: 1, Key: []byte("jobs"), Token: token}, &b.fx)
		offered := New(b.table.cfg)
		loadChunks(offered, b.table.SnapshotForMerge, 0)
		a.table.Merge(0, offered, &a.fx)
		if v := a.table.View(0, []byte("jobs"), 1, 0); len(v.Holders) == 1 != stays {
			t.Errorf("after %v on the other side: %+v", op, v)
		}
	}
}

func cloneTable(from *Table, now Time, cfg Config) *Table {
	to := New(cfg)
	loadSnapshot(to, from, now)
	return to
}

// loadSnapshot applies a snapshot of from to to.
func loadSnapshot(to, from *Table, now Time) { loadChunks(to, from.Snapshot, now) }

// loadChunks applies to to all the chunks that take produces.
func loadChunks(to *Table, take func(now Time, cursor uint64, atLeast int, fx *Effects) uint64, now Time) {
	var fx Effects
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = take(now, cursor, 7, &fx)
	}
	for i := range fx.Events {
		if !to.Apply(now, &fx.Events[i]) {
			panic(fmt.Sprintf("refused %+v", fx.Events[i]))
		}
	}
}

// tokensUpTo returns the held tokens that were issued before the merge. Later grants depend on
// which side's queue comes first.
func tokensUpTo(t *Table, counter uint64) []Token {
	found := map[Token]bool{}
	t.walkEntries(1, func(_ uint32, k *keyEntry) bool {
		t.eachHolder(k, func(_ uint32, c *claim) bool {
			if c.refOrToken>>3 <= counter {
				found[Token(c.refOrToken)] = true
			}
			return true
		})
		return true
	})
	return slices.Sorted(maps.Keys(found))
}

// A grant that was extended on one side only keeps that lease whichever way
// the states are merged.
func TestMergeKeepsTheLongerLease(t *testing.T) {
	cfg := DefaultConfig()
	grant := Event{Kind: EventGrant, Key: []byte("jobs"), Token: 16, Slots: 1, Lease: time.Second}
	longer := Event{Kind: EventExtend, Key: grant.Key, Token: 16, Lease: time.Minute}
	for _, extended := range []int{0, 1} {
		tables := []*Table{New(cfg), New(cfg)}
		for _, table := range tables {
			table.Apply(1, &grant)
		}
		tables[extended].Apply(1, &longer)
		var fx Effects
		tables[0].Merge(1, tables[1], &fx)
		if v := tables[0].View(1, grant.Key, 9, 9); v.Holders[0].Lease != time.Minute || fx.Seq != uint64(extended) {
			t.Errorf("extended on side %d: %v left after %d events", extended, v.Holders[0].Lease, fx.Seq)
		}
	}
}

// A merge that removes the last key of a slab chunk frees the chunk, and must not touch the entry
// afterwards.
func TestMergeOfTheLastKeyOfItsChunk(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	table, other, fx := New(cfg), New(cfg), Effects{}
	grant := func(i int) *Event {
		return &Event{Kind: EventGrant, Key: fmt.Appendf(nil, "key/%d", i), Token: Token(8 * i), Slots: 1, Lease: time.Hour}
	}
	for i := 1; i <= chunkSize; i++ {
		table.Apply(1, grant(i))
	}
	table.Apply(1, &Event{Kind: EventEnd, Key: grant(1).Key, Token: 8, Reason: ByExpiry})
	last := grant(chunkSize)
	other.Apply(1, &Event{Kind: EventEnqueue, Key: last.Key, Ticket: Ticket{1}, Slots: 1, Lease: time.Hour, Wait: 1})
	other.Apply(1, &Event{Kind: EventTombstone, Token: last.Token})
	table.Merge(2, other, &fx)
	if err := table.Check(); err != nil || table.Stats().Keys != chunkSize-2 {
		t.Errorf("%+v, %v", table.Stats(), err)
	}
}

func TestMergeIgnoresTheTicketOfAnEndedGrant(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	table, other, offer := New(cfg), New(cfg), New(cfg)
	key, ticket := []byte("jobs"), Ticket{1}
	table.Apply(1, &Event{Kind: EventEnqueue, Key: key, Ticket: ticket, Slots: 1, Lease: time.Hour})
	other.Apply(1, &Event{Kind: EventGrant, Key: key, Ticket: ticket, Token: 8, Slots: 1, Lease: time.Hour})
	other.Apply(1, &Event{Kind: EventTombstone, Token: 8})
	other.recordFinished(other.hashKey(key), &claim{ticket: ticket})
	loadChunks(offer, other.SnapshotForMerge, 1)
	table.Merge(2, offer, new(Effects))
	if got := table.Stats(); got.Keys != 0 {
		t.Errorf("the finished attempt keeps its key: %+v", got)
	}
}

// twoStandbys returns the standbys of a crashed node. One has token 8 as the holder and ticket 2
// as a waiter. The other also has the release, and the grant of token 16 to that waiter.
func twoStandbys(t *testing.T) (ahead, behind *Table, key []byte) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	ahead, behind, key = New(cfg), New(cfg), []byte("jobs")
	for i, e := range []Event{
		{Kind: EventGrant, Ticket: Ticket{1}, Token: 8},
		{Kind: EventEnqueue, Ticket: Ticket{2}},
		{Kind: EventEnd, Token: 8, Reason: ByRelease},
		{Kind: EventGrant, Ticket: Ticket{2}, Token: 16},
	} {
		e.Key, e.Slots, e.Lease = key, 1, time.Hour
		if !ahead.Apply(1, &e) || i < 2 && !behind.Apply(1, &e) {
			t.Fatalf("event %d does not apply", i)
		}
	}
	return ahead, behind, key
}

// Two standbys become active after a crash. A waiter that finished just before the crash, or
// repeats its release on only one of them, must not get the key in the merge, because no client
// would release it.
func TestMergeDropsWaitersThatFinishedUnderTheLastActive(t *testing.T) {
	for name, tc := range map[string]struct {
		seen     bool    // the standby that is ahead has applied the release of token 16
		repeated []Token // releases that clients repeat on the standby that is behind
	}{
		"waiting, release seen":     {true, nil},
		"granted, release seen":     {true, []Token{8}},
		"waiting, release repeated": {false, []Token{16}},
		"granted, release repeated": {false, []Token{8, 16}},
	} {
		for _, winnerIsAhead := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, winner is ahead: %v", name, winnerIsAhead), func(t *testing.T) {
				ahead, behind, key := twoStandbys(t)
				if tc.seen {
					ahead.Apply(1, &Event{Kind: EventEnd, Key: key, Token: 16, Reason: ByRelease})
				}
				fx := new(Effects)
				ahead.Activate(2, 100, fx)
				behind.Activate(2, 200, fx)
				behind.Do(2, &Command{Op: OpAttach, Session: 1, Origin: &Origin{}}, fx)
				for _, token := range tc.repeated {
					behind.Do(2, &Command{Op: OpRelease, Session: 1, Key: key, Token: token}, fx)
				}
				winner, loser := behind, ahead
				if winnerIsAhead {
					winner, loser = ahead, behind
				}
				offer := New(loser.cfg)
				loadChunks(offer, loser.SnapshotForMerge, 3)
				for range 2 {
					winner.Merge(3, offer, fx)
					if err := winner.Check(); err != nil || winner.Stats().Keys != 0 {
						t.Fatalf("the key is not free: %+v, %v", winner.Stats(), err)
					}
				}
			})
		}
	}
}

// A standby drops finished attempts from its outcome log on a trim, when every peer has the
// release, and on a new snapshot.
func TestStandbyForgetsFinishedAttempts(t *testing.T) {
	for _, e := range []Event{{Kind: EventTrim, Index: 2}, {Kind: EventClear}} {
		standby, _, _ := twoStandbys(t)
		if before := standby.outcomes.count; !standby.Apply(1, &e) || before != 1 || standby.outcomes.count != 0 {
			t.Errorf("%v: %d attempts before, %d after", e.Kind, before, standby.outcomes.count)
		}
	}
}

// A client reuses one ticket: it acquires, releases, and during a network partition acquires again
// on the old active node. The merge must keep the second grant.
func TestMergeKeepsALiveGrantOfAReusedTicket(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	a := New(cfg)
	cfg.Seed++
	b := New(cfg)
	key, now := []byte("jobs"), Time(time.Second)
	var fx Effects
	fx.Recorder = &fx
	a.Activate(now, 0, &fx)
	a.Do(now, &Command{Op: OpAttach, Session: 1, Origin: &Origin{}}, &fx)
	acquire := func() Token {
		a.Do(now, &Command{Op: OpAcquire, Session: 1, Key: key, Flags: Retry, Ticket: Ticket{1}, Lease: time.Minute}, &fx)
		return fx.Replies[len(fx.Replies)-1].Token
	}
	a.Do(now, &Command{Op: OpRelease, Session: 1, Key: key, Token: acquire()}, &fx)
	for i := range fx.Events {
		if !b.Apply(now, &fx.Events[i]) {
			t.Fatalf("refused %+v", fx.Events[i])
		}
	}
	live := acquire() // not replicated to b
	now = now.Add(2 * time.Second)
	b.Activate(now, 0, &fx)
	other := cloneTable(a, now, cfg)
	b.Merge(now, other, &fx)
	if b.Stats().Held != 1 {
		t.Fatalf("the merge ended the live, delivered grant %d, which conflicts with nothing", live)
	}
}
