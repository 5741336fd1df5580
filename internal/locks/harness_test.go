package locks_test

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	. "holdfast/internal/locks"
)

// harness runs each step on a table and on the model, replicates it to a follower, and reports the
// first difference.
type harness struct {
	table            *Table
	model            *model
	fx               Effects
	now              Time
	follower         follower
	keyBuffer        []byte // passed to the table, then overwritten to detect aliasing
	valueBuffer      []byte // passed and overwritten like keyBuffer
	originBuffer     Origin // passed and overwritten like keyBuffer
	batch            []Command
	steps            int
	activationCursor uint32          // how far ContinueActivation has got
	keysToActivate   []keyToActivate // the keys that ContinueActivation has yet to visit
	compareAllEvery  int             // steps between calls of the expensive compareAll
	fullDiskEvery    int             // if not 0, an acquire finds the disk full in one of that many steps
	coverage         *coverage
	onEffects        func(fx *Effects) // if set, receives each step's effects
}

func newHarness(cfg Config, v Version, seen *coverage) *harness {
	h := &harness{table: New(cfg), model: newModel(cfg), coverage: seen, compareAllEvery: 1, now: 1}
	h.fx.Recorder, h.model.nextKeysToActivate = &h.fx, h.nextKeysToActivate
	h.follower.reset(cfg, 7*time.Second)
	h.table.RaiseVersion(h.now, v, new(Effects))
	h.follower.table.RaiseVersion(h.now, v, new(Effects))
	h.model.version = v
	h.table.Activate(h.now, 0, &h.fx)
	h.model.beginEpoch(h.now)
	return h
}

// do runs one command on the table and the model, and compares the results.
func (h *harness) do(c Command) error {
	h.steps++
	borrowed := c
	if c.Key != nil {
		h.keyBuffer = append(h.keyBuffer[:0], c.Key...)
		borrowed.Key = h.keyBuffer
	}
	h.valueBuffer = append(h.valueBuffer[:0], c.Value...)
	borrowed.Value = h.valueBuffer
	if c.Origin != nil {
		h.originBuffer = *c.Origin
		borrowed.Origin = &h.originBuffer
	}
	h.batch = append(h.batch[:0], borrowed)
	h.listKeysToActivate()
	// The end of a grant on a full disk would trim the tombstones, which has its own test.
	h.model.diskIsFull = h.fullDiskEvery > 0 && h.steps%h.fullDiskEvery == 0 && c.Op == OpAcquire && h.model.nextDeadline() > h.now
	if h.model.diskIsFull {
		h.table.SetDiskLimit(1)
		defer h.table.SetDiskLimit(NoDiskLimit)
	}
	h.table.Prefetch(h.batch)
	h.table.Do(h.now, &h.batch[0], &h.fx)
	for h.fx.More {
		h.fx.More = false
		h.table.Do(h.now, &h.batch[0], &h.fx)
	}
	for i := range h.keyBuffer {
		h.keyBuffer[i] = 0xff
	}
	clear(h.valueBuffer)
	h.originBuffer = Origin{Owner: "overwritten"}
	h.model.tableEvents = h.fx.Events
	h.model.do(h.now, &c)
	h.coverage.countCommand(c.Op)
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("%s at %d: %w", c.Op, h.now, err)
	}
	return nil
}

// advance expires at most limit claims (0 = all) in the table and the model, and compares the
// results.
func (h *harness) advance(limit int) error {
	h.steps++
	h.listKeysToActivate()
	h.table.Advance(h.now, limit, &h.fx)
	h.model.tableEvents = h.fx.Events
	h.model.advance(h.now, limit)
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("advance at %d: %w", h.now, err)
	}
	return nil
}

// promote simulates a failover: the follower becomes the active table, and a new follower starts
// from a snapshot.
func (h *harness) promote() error {
	if err := h.advance(0); err != nil {
		return err
	}
	h.steps++
	skew := h.follower.clockSkew
	h.now, h.table = h.now.Add(skew), h.follower.table
	for name := range h.model.keys {
		h.model.copyStartTimes(h.table.View(h.now, []byte(name), 1<<20, 1<<20))
		k := h.model.keys[name]
		for resource := range k.list { // their order need not survive
			k.freeSince[resource] = h.table.TurnOf(k.name, resource)
			h.model.lastTurn = max(h.model.lastTurn, k.freeSince[resource])
		}
	}
	h.table.StepDown(&h.fx) // clears the follower's outcome log, which depends on snapshot timing that the model does not know
	h.table.Activate(h.now, 0, &h.fx)
	h.model.promote(h.now, (h.model.cfg.Rank+1)%8, skew)
	h.activationCursor = 0
	h.coverage.promotions++
	h.follower.restart(h.model.cfg, skew/2)
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("promotion at %d: %w", h.now, err)
	}
	return nil
}

// raiseVersion raises the cluster version of the table and the model.
func (h *harness) raiseVersion(v Version) error {
	h.steps++
	h.table.RaiseVersion(h.now, v, &h.fx)
	h.model.raiseVersion(v)
	return h.compareStep()
}

// trimTombstones drops all but the last keep tombstones.
func (h *harness) trimTombstones(keep uint64) error {
	h.steps++
	if n := uint64(len(h.model.tombstones)); n > keep {
		h.model.tombstones = h.model.tombstones[n-keep:]
		h.model.trimmedTombstones += n - keep
		h.model.outcomes = slices.DeleteFunc(h.model.outcomes, func(b modelOutcome) bool { return b.tombstonesBefore < h.model.trimmedTombstones })
		h.model.recordEvent(Event{Kind: EventTrim, Index: h.model.trimmedTombstones + 1})
	}
	_, next := h.table.TombstoneRange()
	h.table.TrimTombstones(next-min(next, keep), &h.fx)
	return h.compareStep()
}

// compareTombstones compares the tombstone index ranges of the table and the model.
func (h *harness) compareTombstones() error {
	first, next := h.table.TombstoneRange()
	if want := h.model.trimmedTombstones + 1; first != want || next != want+uint64(len(h.model.tombstones)) {
		return fmt.Errorf("tombstone set from %d to %d, model %d and %d more", first, next, want, len(h.model.tombstones))
	}
	return nil
}

// stepDown ends the table's epoch, and checks that its state then equals the follower's.
func (h *harness) stepDown() error {
	h.steps++
	h.table.StepDown(&h.fx)
	h.model.stepDown()
	byRequest := func(a, b Reply) int {
		return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.Ref, b.Ref), bytes.Compare(a.Key, b.Key), bytes.Compare(a.Ticket[:], b.Ticket[:]))
	}
	slices.SortFunc(h.fx.Replies, byRequest)
	slices.SortFunc(h.model.replies, byRequest)
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("stepping down at %d: %w", h.now, err)
	}
	return h.compareAll()
}

// activate begins another epoch on the same table.
func (h *harness) activate() error {
	h.steps++
	h.table.Activate(h.now, 0, &h.fx)
	h.model.beginEpoch(h.now)
	h.activationCursor = 0
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("activation at %d: %w", h.now, err)
	}
	return nil
}

// continueActivation activates the next limit keys in the table and the model, and compares the
// results.
func (h *harness) continueActivation(limit int) error {
	h.steps++
	h.listKeysToActivate()
	more := h.table.ContinueActivation(h.now, limit, &h.fx)
	h.model.continueActivation(h.now, limit)
	if more != h.model.activating {
		return fmt.Errorf("ContinueActivation reports more=%v, unlike the model", more)
	}
	if err := h.compareStep(); err != nil {
		return fmt.Errorf("rouse at %d: %w", h.now, err)
	}
	return nil
}

// keyToActivate is a key that ContinueActivation has yet to visit, with the cursor that follows it.
type keyToActivate struct {
	name           string
	nextScanCursor uint32
}

// listKeysToActivate fills h.keysToActivate before a step. Scan visits keys in the same order as
// ContinueActivation.
func (h *harness) listKeysToActivate() {
	h.keysToActivate = h.keysToActivate[:0]
	for cursor, more := h.activationCursor, h.model.activating; more; more = cursor != 0 {
		var name string
		if cursor = h.table.Scan(cursor, 1, func(g *KeySummary) { name = string(g.Key) }); name != "" {
			h.keysToActivate = append(h.keysToActivate, keyToActivate{name, cursor})
		}
	}
}

// nextKeysToActivate gives the model the next limit keys (0 = all) in the table's activation order.
func (h *harness) nextKeysToActivate(limit int) (names []string) {
	h.model.activating = false
	for _, pending := range h.keysToActivate {
		if h.model.keys[pending.name].isEmpty() {
			continue // an acquire removed its own expired key before it swept
		}
		names = append(names, pending.name)
		if len(names) == limit {
			h.activationCursor, h.model.activating = pending.nextScanCursor, true
			break
		}
	}
	return names
}

func (h *harness) copyNextNoticeBatch() {
	m := h.model
	for name := range m.keys {
		m.hadLargePool = m.hadLargePool || m.hasManyHolders([]byte(name))
	}
	if m.hadLargePool {
		m.nextNoticeBatch = h.table.NextNoticeBatch()
	}
}

func (h *harness) compareStep() error {
	if h.onEffects != nil {
		h.onEffects(&h.fx)
	}
	defer h.model.resetEffects()
	defer h.fx.Reset()
	h.copyNextNoticeBatch()
	replies := normalizePushes(h.fx.Replies, h.model.hasManyHolders)
	wanted := normalizePushes(h.model.replies, h.model.hasManyHolders)
	normalizePositions(replies, wanted, h.model.queueLength)
	if err := diffReplies(replies, wanted); err != nil {
		return err
	}
	if err := diffEvents(h.fx.Events, h.model.events); err != nil {
		return err
	}
	h.coverage.countEffects(&h.fx)
	if got, want := h.table.Stats(), h.model.stats(); got != want {
		return fmt.Errorf("stats: table %+v, model %+v", got, want)
	}
	if err := h.compareTombstones(); err != nil {
		return err
	}
	if err := h.follower.applyStep(h); err != nil {
		return fmt.Errorf("follower: %w", err)
	}
	if h.steps%h.compareAllEvery == 0 {
		return h.compareAll()
	}
	return nil
}

// compareAll compares all observable state, and checks the invariants of both tables.
func (h *harness) compareAll() error {
	if err := h.table.Check(); err != nil {
		return fmt.Errorf("check: %w", err)
	}
	if got, want := h.table.NextDeadline(), h.model.nextDeadline(); got != want {
		return fmt.Errorf("next: table %d, model %d", got, want)
	}
	if err := h.compareViews(); err != nil {
		return err
	}
	if err := h.compareScan(); err != nil {
		return err
	}
	if err := h.follower.compareAll(h); err != nil {
		return fmt.Errorf("follower: %w", err)
	}
	return nil
}

func (h *harness) compareViews() error {
	for _, k := range h.model.keys {
		got := h.table.View(h.now, k.name, 1<<20, 1<<20)
		for i := range got.Holders {
			got.Holders[i].Waited, got.Holders[i].Liveness = 0, Liveness{} // not modelled: see inspect_test.go
			got.Holders[i].Session = h.model.sessionIfAttached(got.Holders[i].Session)
		}
		if err := diffViews(got, h.model.view(h.now, k)); err != nil {
			return err
		}
	}
	return nil
}

// compareScan scans the table in small batches and compares the rows with the model's.
func (h *harness) compareScan() error {
	got := map[string]Row{}
	var twice string
	for cursor, first := uint32(0), true; cursor != 0 || first; first = false {
		cursor = h.table.Scan(cursor, 1+h.steps%5, func(g *KeySummary) {
			brief := Row{}
			if g.Holders > 0 {
				brief.HeldSince = g.HeldSince()
			}
			if g.Waiters > 0 {
				brief.OldestWait = g.OldestWait()
			}
			r := g.CopyRow()
			if brief.HeldSince != r.HeldSince || brief.OldestWait != r.OldestWait {
				twice = r.Key
			}
			if _, ok := got[r.Key]; ok || g.Waiters != r.Waiters || g.Holders != r.Holders {
				twice = r.Key
			}
			got[r.Key] = r
		})
	}
	if twice != "" {
		return fmt.Errorf("the walk shows %q twice, or in two ways", twice)
	}
	for _, k := range h.model.keys {
		if want := h.model.scanRow(k); got[string(k.name)] != want {
			return fmt.Errorf("the walk shows\n  %+v, model\n  %+v", got[string(k.name)], want)
		}
	}
	if len(got) != len(h.model.keys) {
		return fmt.Errorf("the walk shows %d keys, not %d", len(got), len(h.model.keys))
	}
	return nil
}
