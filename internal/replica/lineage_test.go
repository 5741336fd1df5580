package replica

import (
	"reflect"
	"testing"
)

func TestLineageCovers(t *testing.T) {
	// Epoch 20 began after 10/5, and epoch 30 after 20/7. A state at 25/9 was merged at 30/4.
	l := Lineage{}.forNextEpoch(Position{10, 5}).forNextEpoch(Position{20, 7}).withMerged(Position{25, 9}, Lineage{{Epoch: 20, End: 8}}, 4)
	for _, c := range []struct {
		at, p Position
		want  bool
	}{
		{Position{30, 4}, Position{}, true},
		{Position{30, 4}, Position{30, 4}, true},
		{Position{30, 4}, Position{30, 5}, false},
		{Position{30, 4}, Position{10, 5}, true},
		{Position{30, 4}, Position{10, 6}, false},
		{Position{30, 4}, Position{15, 1}, false},
		{Position{30, 4}, Position{25, 9}, true},
		{Position{30, 4}, Position{25, 10}, false},
		{Position{30, 3}, Position{25, 9}, false}, // the merge is not complete yet
		{Position{30, 4}, Position{20, 8}, true},  // inherited from the merged state
	} {
		if got := l.covers(c.at, c.p); got != c.want {
			t.Errorf("a state at %v with %v covers %v: %v", c.at, l, c.p, got)
		}
	}
}

func TestLineageAfterPartialMerge(t *testing.T) {
	l := Lineage{{Epoch: 10, End: 5}}.withMerged(Position{25, 9}, nil, 4)
	if got, want := l.forNextEpoch(Position{30, 3}), (Lineage{{10, 5, 0}, {30, 3, 0}}); !reflect.DeepEqual(got, want) {
		t.Errorf("after half a merge %v, want %v", got, want)
	}
	if got, want := l.forNextEpoch(Position{30, 4}), (Lineage{{10, 5, 0}, {25, 9, 0}, {30, 4, 0}}); !reflect.DeepEqual(got, want) {
		t.Errorf("after the merge %v, want %v", got, want)
	}
}

func TestLineageIsBounded(t *testing.T) {
	var l Lineage
	for e := Epoch(1); e < 200; e++ {
		l = l.forNextEpoch(Position{e, 1})
	}
	if len(l) != maxLineageLen || l[0].Epoch != 200-maxLineageLen {
		t.Errorf("%d epochs from %d on", len(l), l[0].Epoch)
	}
}
