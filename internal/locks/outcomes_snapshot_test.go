package locks

import (
	"testing"
	"time"
)

// Each history runs on a node before its successor takes over, and returns the holder and the number of waiters that a
// merge of its outcomes must leave.
func TestSnapshotOfOutcomesHasTheEffectOfTheWholeState(t *testing.T) {
	for name, history := range map[string]splitHistory{
		"no outcome": func(a, b splitSide) (Token, int) {
			token := a.acquire()
			b.takeOverFrom(a)
			return token, 0
		},
		"the release of a later grant": func(a, b splitSide) (Token, int) {
			b.takeOverFrom(a)
			a.do(Command{Op: OpRelease, Token: b.acquire()})
			return 0, 0
		},
		"the cancel of a later waiter": func(a, b splitSide) (Token, int) {
			token := a.do(Command{Op: OpAcquire})
			b.takeOverFrom(a)
			b.acquire()
			a.wait(2 * time.Second)
			a.do(Command{Op: OpCancelTicket, Ticket: splitTicket})
			return token, 0
		},
		"a ticket that waits again": func(a, b splitSide) (Token, int) {
			token := a.do(Command{Op: OpAcquire})
			a.do(Command{Op: OpCancelTicket, Ticket: splitTicket})
			a.acquire()
			b.takeOverFrom(a)
			return token, 1
		},
		"a ticket that holds again": func(a, b splitSide) (Token, int) {
			a.do(Command{Op: OpRelease, Token: a.acquire()})
			token := a.acquire()
			a.do(Command{Op: OpUndelivered, Token: token})
			b.takeOverFrom(a)
			return token, 0
		},
		"a token that was released before its grant": func(a, b splitSide) (Token, int) {
			a.do(Command{Op: OpRelease, Token: a.nextToken(*a.now)})
			token := a.do(Command{Op: OpAcquire})
			b.takeOverFrom(a)
			return token, 0
		},
	} {
		for _, isWhole := range []bool{true, false} {
			now := Time(time.Hour)
			a, b := newSplitSide(0, &now), newSplitSide(1, &now)
			holder, waiters := history(a, b)
			a.acquireMany(500)
			take, offer := a.SnapshotOutcomes, New(b.cfg)
			if isWhole {
				take = a.SnapshotForMerge
			}
			loadChunks(offer, take, now)
			if keys := offer.Stats().Keys; !isWhole && keys > 1 {
				t.Errorf("%s: the outcomes come with %d keys", name, keys)
			}
			offer.ReduceToOutcomes()
			b.Merge(now, offer, new(Effects))
			if b.holder() != holder || b.numWaiters != waiters || b.tokenCounter < a.tokenCounter {
				t.Errorf("%s, whole state %v: holder %d and %d waiters, want %d and %d; token counter %d, want %d or more",
					name, isWhole, b.holder(), b.numWaiters, holder, waiters, b.tokenCounter, a.tokenCounter)
			}
		}
	}
}

// Another node may have answered such a grant, and its state must then raise the alarm.
func TestUnansweredLoserLeavesNoTrace(t *testing.T) {
	now := Time(time.Hour)
	crashed, successor := newSplitSide(0, &now), newSplitSide(1, &now)
	crashed.do(Command{Op: OpAcquire})
	successor.wait(time.Second)
	token := successor.do(Command{Op: OpAcquire})
	for _, isUnanswered := range []bool{true, false} {
		offer, fx := New(successor.cfg), new(Effects)
		fx.Recorder = fx
		loadChunks(offer, crashed.SnapshotForMerge, now)
		if isUnanswered {
			offer.MarkUnanswered()
		}
		successor.Merge(now, offer, fx)
		if successor.holder() != token || (len(fx.Events) == 0) != isUnanswered {
			t.Errorf("unanswered %v: holder %d, want %d; events %+v", isUnanswered, successor.holder(), token, fx.Events)
		}
	}
}
