package client

import (
	"math/rand/v2"
	"testing"

	"holdfast/internal/test/testseed"
)

// Random operations on the alarm heap are compared with a simple map.
func TestAlarmHeapMatchesModel(t *testing.T) {
	seed := testseed.Value(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	var w scheduler
	w.init(newClock())
	alarms := make([]alarm, 200)
	set := map[*alarm]instant{}
	for step := range 20000 {
		a := &alarms[rnd.IntN(len(alarms))]
		switch rnd.IntN(3) {
		case 0:
			at := instant(1 + rnd.IntN(1000))
			w.setAlarm(a, at)
			if old, ok := set[a]; !ok || at < old {
				set[a] = at
			}
		case 1:
			w.mu.Lock()
			w.cancelAlarmLocked(a)
			w.mu.Unlock()
			delete(set, a)
		case 2:
			now := instant(rnd.IntN(1000))
			got := w.popDue(now)
			want := instant(0)
			for _, at := range set {
				if at <= now && (want == 0 || at < want) {
					want = at
				}
			}
			if got == nil && want != 0 || got != nil && set[got] != want {
				t.Fatalf("seed %d, step %d: due at %d: %v, want %d", seed, step, now, got, want)
			}
			if got != nil {
				delete(set, got)
			}
		}
		if live := len(w.heap) - w.numCancelled; live != len(set) || w.numCancelled > 33+len(w.heap)/2 {
			t.Fatalf("seed %d, step %d: %d alarms and %d dead ones, want %d", seed, step, live, w.numCancelled, len(set))
		}
		for i, a := range w.heap {
			if parent := w.heap[max(0, (i-1)/4)]; parent.at > a.at {
				t.Fatalf("seed %d, step %d: alarm %d comes before its parent", seed, step, i)
			}
			if int(a.pos) != i+1 || !a.cancelled && a.at != set[a] {
				t.Fatalf("seed %d, step %d: alarm %d is at %d for %d, want %d", seed, step, i, a.pos, a.at, set[a])
			}
		}
	}
}

func TestCallTable(t *testing.T) {
	var tab callTable
	calls := make([]call, 5)
	for i := range calls {
		if id, ok := tab.put(&calls[i]); !ok || id != uint32(i+1) {
			t.Fatalf("id %d", id)
		}
	}
	for _, id := range []uint32{0, 6, 1 << 31} {
		if tab.get(id) != nil {
			t.Errorf("there is a call with id %d", id)
		}
	}
	tab.remove(2)
	tab.remove(4)
	if tab.get(2) != nil || tab.get(3) != &calls[2] || tab.pendingCount() != 3 {
		t.Error("the wrong call was removed")
	}
	if id, _ := tab.put(&calls[3]); id != 4 || tab.get(4) != &calls[3] {
		t.Errorf("id %d, want the place that became free last", id)
	}
}
