package locks

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const testStep = 20

func newSteppedCrowd() *crowd {
	cfg := DefaultConfig()
	cfg.MaxStep = testStep
	return newCrowd(cfg)
}

// step runs work as one step, fails if it has too many events, and returns the Refs that it granted.
func (c *crowd) step(t *testing.T, work func()) (granted []uint64) {
	t.Helper()
	c.fx.Reset()
	if work(); len(c.fx.Events) > testStep+2*minStep {
		t.Fatalf("one step has %d events", len(c.fx.Events))
	}
	if err := c.Check(); err != nil {
		t.Fatal(err)
	}
	for _, r := range c.fx.Replies {
		if r.Code == Granted {
			granted = append(granted, r.Ref)
		}
	}
	return granted
}

// drain runs Advance until nothing is due, and returns the Refs that it granted.
func (c *crowd) drain(t *testing.T, now Time) (granted []uint64) {
	t.Helper()
	for c.NextDeadline() <= now {
		granted = append(granted, c.step(t, func() { c.Advance(now, testStep, &c.fx) })...)
	}
	return granted
}

func TestCrowdIsGrantedInStepsAndInOrder(t *testing.T) {
	c := newSteppedCrowd()
	c.acquire(1, 0)
	release := Command{Op: OpRelease, Key: []byte("k"), Token: c.fx.Replies[0].Token}
	c.acquire(500, Shared)
	granted := c.step(t, func() { c.Do(0, &release, &c.fx) })
	granted = append(granted, c.step(t, func() { c.acquire(1, Shared) })...) // must not overtake
	if granted = append(granted, c.drain(t, 0)...); len(granted) != 501 || !slices.IsSorted(granted) {
		t.Errorf("granted %v", granted)
	}
}

func TestRequestExpiresACrowdInSteps(t *testing.T) {
	c, later := newSteppedCrowd(), Time(2*time.Hour)
	c.acquire(500, Shared)
	extend := Command{Op: OpExtend, Key: []byte("k"), Token: c.fx.Replies[499].Token}
	c.step(t, func() { c.Do(later, &extend, &c.fx) })
	if r := c.fx.Replies[len(c.fx.Replies)-1]; r.Code != NotHolder {
		t.Errorf("the extension of an expired lease got %v", r.Code)
	}
	c.step(t, func() { c.Do(later, &Command{Op: OpAcquire, Session: 1, Ref: 1000, Key: []byte("k")}, &c.fx) })
	if granted := c.drain(t, later); !slices.Equal(granted, []uint64{1000}) || c.Stats().Held != 1 {
		t.Errorf("granted %v; %+v", granted, c.Stats())
	}
}

// The repeat's own grant is the last claim of the key, and the step is over before it has expired.
func TestRepeatOfTheLastExpiredHolder(t *testing.T) {
	c := newSteppedCrowd()
	c.acquire(testStep+1, Shared)
	repeat := Command{Op: OpAcquire, Session: 1, Ref: 1000, Key: []byte("k"), Ticket: c.fx.Replies[testStep].Ticket}
	if granted := c.step(t, func() { c.Do(Time(2*time.Hour), &repeat, &c.fx) }); len(granted) != 1 || c.Stats().Keys != 1 {
		t.Errorf("granted %v; %+v", granted, c.Stats())
	}
}

func TestQueueIsMergedInSteps(t *testing.T) {
	c, other := newSteppedCrowd(), newCrowd(DefaultConfig())
	other.acquire(300, 0)
	for m, more := c.BeginMerge(0, other.Table, &c.fx), true; more; {
		c.step(t, func() { more = m.Next(0, 1000, &c.fx) })
	}
	other.expectEqual(t, c.Table)
}

func TestAbandonedMergeKeepsAllWinners(t *testing.T) {
	c, other := newSteppedCrowd(), newCrowd(DefaultConfig())
	other.acquire(100, Shared)
	other.acquire(100, 0)
	for m := c.BeginMerge(0, other.Table, &c.fx); c.Stats().Keys == 0; c.fx.Reset() {
		m.Next(0, 1000, &c.fx)
	}
	if c.drain(t, 0); c.Stats().Held != 100 {
		t.Errorf("%+v", c.Stats())
	}
}

func TestLimitIsSweptDuringAHandoff(t *testing.T) {
	c, later := newSteppedCrowd(), Time(time.Minute)
	c.cfg.MaxKeys, c.cfg.MaxSweep = 2, testStep
	c.acquire(1, 0)
	release := Command{Op: OpRelease, Key: []byte("k"), Token: c.fx.Replies[0].Token}
	c.acquire(500, Shared)
	c.Do(0, &Command{Op: OpAcquire, Session: 1, Key: []byte("expires"), Lease: time.Second}, &c.fx)
	granted := c.step(t, func() {
		c.Do(later, &release, &c.fx)
		c.Do(later, &Command{Op: OpAcquire, Session: 1, Ref: 1000, Key: []byte("new")}, &c.fx)
	})
	if !slices.Contains(granted, 1000) {
		t.Errorf("the new key was refused: %+v", c.fx.Replies[len(c.fx.Replies)-1])
	}
}

func TestDisconnectionDuringAHandoffTakesSteps(t *testing.T) {
	c := newSteppedCrowd()
	c.acquire(1, 0)
	release := Command{Op: OpRelease, Key: []byte("k"), Token: c.fx.Replies[0].Token}
	c.acquire(500, Shared)
	c.Do(0, &Command{Op: OpAttach, Session: 2, Origin: new(Origin)}, &c.fx)
	for ref := range uint64(100) {
		c.Do(0, &Command{Op: OpAcquire, Session: 2, Ref: ref, Key: []byte("k")}, &c.fx)
	}
	c.step(t, func() { c.Do(0, &release, &c.fx) })
	for more := true; more; more = c.fx.More {
		c.step(t, func() { c.Do(0, &Command{Op: OpDetach, Session: 2}, &c.fx) })
	}
}

// If Advance finishes the work after each command, the smallest step changes no event.
func TestStepsChangeOnlyTheTiming(t *testing.T) {
	for seed := range uint64(100) {
		var events [2][]string
		for maxStep := range events {
			rnd, w := rand.New(rand.NewPCG(seed, 3)), newRandomWorkload(seed)
			w.table.cfg.MaxStep = maxStep
			for range 600 {
				w.step(rnd)
				w.table.Advance(w.now, 0, &w.fx)
				w.collectGrants()
				for _, e := range w.fx.Events {
					if e.Kind != EventTrim { // the workload trims between the command and Advance
						events[maxStep] = append(events[maxStep], fmt.Sprintf("%v %s %d %x %v", e.Kind, e.Key, e.Token, e.Ticket, e.Reason))
					}
				}
				w.fx.Reset()
			}
		}
		if !slices.Equal(events[0], events[1]) {
			t.Fatalf("seed %d: the events differ", seed)
		}
	}
}
