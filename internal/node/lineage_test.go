package node

import (
	"slices"
	"testing"

	"holdfast/internal/replica"
)

// A lineage at its maximum length changes without growing, so the length alone does not tell.
func TestSameLineage(t *testing.T) {
	l := replica.Lineage{{Epoch: 8}, {Epoch: 16}}
	for name, c := range map[string]struct {
		a, b replica.Lineage
		want bool
	}{
		"empty":         {nil, replica.Lineage{}, true},
		"itself":        {l, l, true},
		"a prefix":      {l, l[:1], false},
		"none":          {nil, l, false},
		"a replacement": {l, slices.Clone(l), false},
	} {
		if got := sameLineage(c.a, c.b); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
