package locks

import (
	"fmt"
	"testing"
	"time"
)

func (s splitSide) acquireMany(keys int) {
	for i := range keys {
		s.Do(*s.now, &Command{Op: OpAcquire, Session: 1, Key: fmt.Appendf(nil, "key/%d", i), Ticket: Ticket{1}}, new(Effects))
	}
}

func TestAdoptTakesTheStateAndKeepsTheNode(t *testing.T) {
	now := Time(time.Hour)
	source, s := newSplitSide(0, &now), newSplitSide(1, &now)
	source.acquireMany(100)
	held := source.acquire()
	s.acquireMany(300)
	s.ObserveToken(held + 1<<40)
	var endings []Origin
	s.OnEnd(func(e *Ending) { endings = append(endings, *e.Origin) })
	s.StepDown(new(Effects))

	fetched := New(s.cfg)
	loadChunks(fetched, source.SnapshotForMerge, now)
	s.Adopt(fetched)
	if err := s.Check(); err != nil || s.Sum() != source.Sum() || s.Stats().Keys != 101 {
		t.Fatalf("%+v, want the state of %+v; check: %v", s.Stats(), source.Stats(), err)
	}

	s.Activate(now, 0, new(Effects))
	s.do(Command{Op: OpRelease, Token: held})
	token := s.acquire()
	s.do(Command{Op: OpRelease, Token: token})
	if token <= held+1<<40 || token&7 != 1 {
		t.Errorf("token %d is not this node's, or not above %d", token, held+1<<40)
	}
	if len(endings) != 2 || endings[1] != *ann {
		t.Errorf("the holds of %v have ended, want two, and the second of the session's origin", endings)
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}

// Neither a snapshot's first event nor Adopt may visit the keys that it discards.
func TestDiscardedKeysAreNotVisited(t *testing.T) {
	for name, discard := range map[string]func(*Table){
		"clear": func(table *Table) { table.Apply(0, &Event{Kind: EventClear, Index: 1}) },
		"adopt": func(table *Table) { table.Adopt(New(table.cfg)) },
	} {
		now := Time(time.Hour)
		s := newSplitSide(0, &now)
		s.acquireMany(100)
		s.StepDown(new(Effects))
		entry := s.entries.at(1)
		before := *entry
		discard(s.Table)
		if err := s.Check(); err != nil || s.Stats().Keys != 0 || *entry != before {
			t.Errorf("%s: %d keys are left, and the first changed from %+v to %+v; check: %v", name, s.Stats().Keys, before, *entry, err)
		}
	}
}

func TestAdoptKeepsTokensBehindTheStoredMark(t *testing.T) {
	now := Time(time.Hour)
	s := newSplitSide(0, &now)
	mark := s.do(Command{Op: OpAcquire})
	s.FollowClock(mark)
	s.StepDown(new(Effects))
	s.Adopt(New(s.cfg))
	s.wait(time.Hour)
	if first := s.Activate(now, 0, new(Effects)); first > mark+8 {
		t.Errorf("token %d has followed the clock past the mark %d", first, mark)
	}
}
