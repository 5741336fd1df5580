package locks_test

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	. "holdfast/internal/locks"
)

// follower plays a standby: a table that only applies the harness table's events, on a skewed
// clock. The replicated state of both must be equal after every step. It starts empty, or after
// restart from a snapshot whose chunks are interleaved with the steps.
type follower struct {
	table           *Table
	clockSkew       time.Duration // how far its clock is ahead
	snapshotCursor  uint64        // cursor of the next snapshot chunk
	loadingSnapshot bool          // the snapshot is still incomplete
	fx              Effects       // receives the snapshot chunks
	mergedGrants    []Token       // offered for merges during the snapshot
}

func (f *follower) reset(cfg Config, skew time.Duration) {
	cfg.Rank = (cfg.Rank + 1) % 8
	cfg.Seed++
	cfg.ClockAtZero -= uint64(skew) / 500
	f.table, f.clockSkew, f.snapshotCursor, f.loadingSnapshot = New(cfg), skew, 0, false
}

// restart empties the follower and makes it load a snapshot.
func (f *follower) restart(cfg Config, skew time.Duration) {
	f.reset(cfg, skew)
	f.loadingSnapshot, f.mergedGrants = true, nil
}

// applyStep applies the events of one step. It then loads the next snapshot chunk or, if the
// follower is in sync, compares the affected keys.
func (f *follower) applyStep(h *harness) error {
	for i := range h.fx.Events {
		if err := f.apply(h.now, &h.fx.Events[i], f.loadingSnapshot); err != nil {
			return err
		}
	}
	if f.loadingSnapshot {
		return f.loadChunk(h)
	}
	for i := range h.fx.Events {
		key := h.fx.Events[i].Key
		if i+1 < len(h.fx.Events) && bytes.Equal(key, h.fx.Events[i+1].Key) {
			continue // compare each key only once
		}
		if err := f.compareKey(h, key); err != nil {
			return err
		}
	}
	if got, want := f.table.Sum(), h.table.Sum(); got != want {
		return fmt.Errorf("its sum is %x, the table's %x", got, want)
	}
	// The token counters must match; only the rank bits may differ.
	if got, want := f.table.Stats().Highest/8, h.table.Stats().Highest/8; got != want {
		return fmt.Errorf("its counter is at %d, the table's at %d", got, want)
	}
	return nil
}

// apply applies one event, then overwrites its key to detect a table that keeps the slice.
func (f *follower) apply(now Time, e *Event, mayRefuse bool) error {
	borrowed := *e
	borrowed.Key = bytes.Clone(e.Key)
	if !f.table.Apply(now.Add(f.clockSkew), &borrowed) && !mayRefuse {
		return fmt.Errorf("it refused %s", eventString(e))
	}
	for i := range borrowed.Key {
		borrowed.Key[i] = 0xff
	}
	return nil
}

// hasMergedGrant reports whether a snapshot's event repeats a grant that a merge has brought back
// since the snapshot of its key began. The follower has it from the event stream already.
func (f *follower) hasMergedGrant(e *Event) bool {
	return e.Kind == EventGrant && slices.Contains(f.mergedGrants, e.Token)
}

// loadChunk applies the next snapshot chunk, and compares the whole state after the last.
func (f *follower) loadChunk(h *harness) error {
	f.snapshotCursor = h.table.Snapshot(h.now, f.snapshotCursor, 3, &f.fx)
	for i := range f.fx.Events {
		if err := f.apply(h.now, &f.fx.Events[i], f.hasMergedGrant(&f.fx.Events[i])); err != nil {
			return err
		}
		if f.fx.Events[i].Kind == EventPrepend {
			h.coverage.prepends++
		}
	}
	f.fx.Reset()
	if f.snapshotCursor != 0 {
		return nil
	}
	f.loadingSnapshot = false
	h.coverage.snapshots++
	return f.compareAll(h)
}

// compareAll checks the follower's invariants and compares all replicated state.
func (f *follower) compareAll(h *harness) error {
	if err := f.table.Check(); err != nil {
		return fmt.Errorf("check: %w", err)
	}
	if f.loadingSnapshot {
		return nil
	}
	held, waiters := 0, 0
	for _, k := range h.model.keys {
		if err := f.compareKey(h, k.name); err != nil {
			return err
		}
		held += len(k.holders)
		for _, w := range k.queue {
			if !w.ticket.IsZero() {
				waiters++
			}
		}
	}
	if s := f.table.Stats(); s.Held != held || s.Waiters != waiters {
		return fmt.Errorf("it has %d grants and %d waiters, not %d and %d", s.Held, s.Waiters, held, waiters)
	}
	return nil
}

// compareKey compares the replicated state of one key.
func (f *follower) compareKey(h *harness, key []byte) error {
	if len(key) == 0 {
		return nil
	}
	want := replicatedView(h.table.View(h.now, key, 1<<20, 1<<20))
	got := replicatedView(f.table.View(h.now.Add(f.clockSkew), key, 1<<20, 1<<20))
	if got.Cursor != want.Cursor {
		return fmt.Errorf("its cursor of %q is %x, the table's %x", key, got.Cursor, want.Cursor)
	}
	return diffViews(got, want)
}

// replicatedView strips from v everything that is not replicated.
func replicatedView(v KeyView) KeyView {
	v.Waiters = slices.DeleteFunc(v.Waiters, func(w WaiterView) bool { return w.Ticket.IsZero() })
	v.WaitersTotal = len(v.Waiters)
	if len(v.Holders)+len(v.Waiters)+len(v.Resources) == 0 {
		return KeyView{Key: v.Key}
	}
	for i := range v.Holders {
		v.Holders[i].Session, v.Holders[i].Since, v.Holders[i].Waited, v.Holders[i].Liveness = 0, 0, 0, Liveness{}
	}
	for i := range v.Waiters {
		w := &v.Waiters[i]
		w.Session, w.Connected, w.Position, w.Since = 0, false, i+1, 0
	}
	return v
}
