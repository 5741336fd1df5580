package order

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/test/harness"
)

// randomRows returns n shuffled rows with many ties in every sort column.
func randomRows(n int, seed uint64) []locks.Row {
	rnd := rand.New(rand.NewPCG(seed, 1))
	rows := make([]locks.Row, n)
	for i := range rows {
		r := &rows[i]
		r.Key, r.Slots = fmt.Sprintf("app/%07d/lock", i), 1
		if rnd.IntN(10) > 0 {
			r.Mode, r.Holders, r.Owner = locks.ModeExclusive, 1, fmt.Sprint("owner-", rnd.IntN(5))
			r.Token, r.HeldSince, r.LeaseEnds = locks.Token(rnd.Uint32N(1000)*8), locks.Time(rnd.IntN(50)-25)*ms, locks.Time(50+rnd.IntN(50))*ms
		}
		if rnd.IntN(3) == 0 || r.Holders == 0 {
			r.Waiters, r.OldestWait = 1+rnd.Uint32N(4), locks.Time(rnd.IntN(60)-30)*ms
		}
	}
	rnd.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	return rows
}

// walkRows returns a Walk that reuses one summary and one key buffer, as the table does, so that
// code that retains either fails the test.
func walkRows(rows []locks.Row) Walk {
	return func(_ bool, visit func(*locks.KeySummary)) {
		var summary locks.KeySummary
		var keyBuf []byte
		for i := range rows {
			summary = *rows[i].Summary()
			keyBuf = append(keyBuf[:0], summary.Key...)
			summary.Key = keyBuf
			visit(&summary)
			clear(keyBuf)
		}
	}
}

// referenceCompare is a straightforward implementation of each column's order, to test against.
func referenceCompare(column string, a, b *locks.Row) int {
	durations := func(r *locks.Row) (held, lease, waited int64) {
		held, lease, waited = None, None, None
		if r.Holders > 0 {
			held, lease = int64(-r.HeldSince), int64(r.LeaseEnds)
		}
		if r.Waiters > 0 {
			waited = int64(-r.OldestWait)
		}
		return held, lease, waited
	}
	ah, al, aw := durations(a)
	bh, bl, bw := durations(b)
	c := map[string]int{
		"key": 0, "mode": cmp.Compare(a.Mode, b.Mode), "owner": strings.Compare(a.Owner, b.Owner), "token": cmp.Compare(a.Token, b.Token),
		"held_for": cmp.Compare(ah, bh), "lease": cmp.Compare(al, bl), "oldest_wait": cmp.Compare(aw, bw), "waiters": cmp.Compare(a.Waiters, b.Waiters),
	}[column]
	return cmp.Or(c, strings.Compare(a.Key, b.Key))
}

// Paging forwards from the start or backwards from the end returns every matching row once, in the
// reference order and with the right index.
func TestPagesOfEveryOrder(t *testing.T) {
	harness.Slow(t)
	for seed := range uint64(3) {
		rows := randomRows(333, seed)
		for i := range Columns {
			for _, desc := range []bool{false, true} {
				for _, size := range []int{1, 7, 50, 500} {
					q := Query{MinWaiters: 1, Column: &Columns[i], Desc: desc, Size: size}
					t.Run(fmt.Sprintf("%d %s %v %d", seed, q.Column.Name, desc, size), func(t *testing.T) { checkPagingBothWays(t, rows, q) })
				}
			}
		}
	}
}

func checkPagingBothWays(t *testing.T, rows []locks.Row, q Query) {
	var want []string
	for _, r := range slices.SortedFunc(slices.Values(rows), func(a, b locks.Row) int {
		if q.Desc {
			a, b = b, a
		}
		return referenceCompare(q.Column.Name, &a, &b)
	}) {
		if r.Waiters > 0 {
			want = append(want, r.Key)
		}
	}
	for _, back := range []bool{false, true} {
		q.Backward, q.From = back, nil
		if got := collectPages(t, rows, q, want); !slices.Equal(got, want) {
			t.Fatalf("back %v: got %d rows in another order than want's %d", back, len(got), len(want))
		}
	}
}

// collectPages follows the pages to the other end, and returns all keys in sort order.
func collectPages(t *testing.T, rows []locks.Row, q Query, want []string) (got []string) {
	for {
		p := q.Run(walkRows(rows))
		if len(p.Rows) == 0 {
			return got
		}
		if p.Total != len(want) || p.Rows[0].Key != want[p.First] || p.HasMore() != (p.First+len(p.Rows) < len(want)) {
			t.Fatalf("back %v: %d rows, the page begins with row %d, %s", q.Backward, p.Total, p.First, p.Rows[0].Key)
		}
		keys := make([]string, len(p.Rows))
		for i := range p.Rows {
			keys[i] = p.Rows[i].Key
		}
		edge := &p.Rows[len(p.Rows)-1]
		if q.Backward {
			got, edge = append(keys, got...), &p.Rows[0]
		} else {
			got = append(got, keys...)
		}
		from := q.Column.PositionOf(edge)
		q.From = &from
	}
}

// Adding and removing keys between two pages neither repeats nor skips the other keys.
func TestPagingWithConcurrentChanges(t *testing.T) {
	q := Query{Column: ColumnByName("key"), Size: 2}
	p := q.Run(walkRows([]locks.Row{{Key: "b"}, {Key: "d"}, {Key: "f"}, {Key: "h"}}))
	from := q.Column.PositionOf(&p.Rows[1])
	q.From = &from
	p = q.Run(walkRows([]locks.Row{{Key: "a"}, {Key: "b"}, {Key: "c"}, {Key: "e"}, {Key: "f"}, {Key: "h"}})) // d, the last row of the previous page, has been removed
	if p.Rows[0].Key != "e" || p.Rows[1].Key != "f" || p.First != 3 || !p.HasMore() {
		t.Errorf("got %+v", p)
	}
}

// ms is the resolution at which instants are sorted.
const ms = locks.Time(time.Millisecond)
