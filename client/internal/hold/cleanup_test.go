package hold

import (
	"testing"
	"time"
)

type instant = time.Duration

// The stages of a request in a model.
const (
	unsent = iota
	inFlight
	executed
	ended
)

// cleanupWorld is an abandoned acquire, up to four lookups, and a cluster that forgets lookups, as it
// does at a failover.
type cleanupWorld struct {
	cleanups [2]Cleanup[instant] // the second is for StartOver
	current  int
	finished bool
	gaveUp   bool
	timedOut bool
	now      instant
	acquire  int
	sent     int
	lookups  [4]struct {
		stage, cleanup int
		at             instant
	}
	claim        bool // the cluster has a grant or waiter that the client has not seen
	earlierGrant bool // a merge would keep the grant of an earlier request
}

func (w *cleanupWorld) apply(step Step) {
	switch step {
	case Finish:
		w.finished = true
	case GiveUp:
		w.finished, w.gaveUp = true, true
	case StartOver:
		w.current++
		w.finished, w.gaveUp = false, false
	}
}

func TestCleanupLeavesNothingInAnyHistory(t *testing.T) {
	const retryFor = 5 * time.Second
	seen := map[cleanupWorld]bool{}
	var explore func(w cleanupWorld)
	explore = func(w cleanupWorld) {
		if seen[w] {
			return
		}
		seen[w] = true
		shared := w.cleanups[0].OthersMayHold
		switch {
		case shared && w.sent > 0:
			t.Fatalf("looked up a ticket that others may hold: %+v", w)
		case w.finished && !w.timedOut && (w.acquire != ended || w.gaveUp):
			t.Fatalf("finished early: %+v", w)
		case w.finished && !w.gaveUp && !shared && w.acquire == ended && (w.claim || w.earlierGrant):
			t.Fatalf("left a claim: %+v", w)
		}
		branch := func(possible bool, event func(w *cleanupWorld)) {
			if possible {
				next := w
				event(&next)
				explore(next)
			}
		}
		branch(!w.timedOut, func(w *cleanupWorld) { w.timedOut, w.now = true, w.now+retryFor })
		branch(!w.finished && w.sent < len(w.lookups), func(w *cleanupWorld) {
			step, _ := w.cleanups[w.current].Due(w.now, retryFor)
			w.apply(step)
			if step == Try {
				w.now++
				w.cleanups[w.current].Sent(w.now)
				l := &w.lookups[w.sent]
				l.stage = inFlight
				l.cleanup, l.at = w.current, w.now
				w.sent++
			}
		})
		branch(w.acquire == inFlight, func(w *cleanupWorld) { w.acquire, w.claim = executed, true })
		for _, outcome := range []Outcome{Decided, Undecided} {
			canEnd := func(stage int) bool { return stage == executed || (stage == inFlight && outcome == Undecided) }
			branch(canEnd(w.acquire), func(w *cleanupWorld) {
				w.acquire, w.claim = ended, w.claim && outcome == Undecided
				w.apply(w.cleanups[0].AcquireEnded(outcome))
			})
			for i, l := range w.lookups {
				branch(canEnd(l.stage), func(w *cleanupWorld) {
					w.lookups[i].stage = ended
					if l.cleanup == w.current {
						w.apply(w.cleanups[l.cleanup].LookupEnded(outcome, l.at))
					}
				})
			}
		}
		for i, l := range w.lookups {
			branch(l.stage == inFlight, func(w *cleanupWorld) {
				w.lookups[i].stage = executed
				w.claim, w.earlierGrant = false, false
			})
		}
	}
	for i := range 4 {
		w := cleanupWorld{now: 1, acquire: inFlight, earlierGrant: i&1 != 0}
		w.cleanups[0] = Cleanup[instant]{AcquirePending: true, EarlierUnanswered: w.earlierGrant, OthersMayHold: i&2 != 0}
		explore(w)
	}
	t.Log(len(seen), "states")
}

// A lookup may find a grant, so nothing else ends a cleanup while one is in flight.
func TestCleanupWaitsForItsLatestLookup(t *testing.T) {
	for _, firstAnswered := range []bool{false, true} {
		c := Cleanup[instant]{AcquirePending: true}
		c.Sent(1)
		if firstAnswered {
			c.LookupEnded(Decided, 1)
		}
		c.Sent(2)
		if step := c.AcquireEnded(Decided); step != Wait {
			t.Errorf("step %d after the acquire", step)
		}
		if !firstAnswered && c.LookupEnded(Decided, 1) != Wait {
			t.Error("it does not wait after the first lookup")
		}
		if step := c.LookupEnded(Decided, 2); step != Finish {
			t.Errorf("step %d after the latest lookup", step)
		}
	}
}
