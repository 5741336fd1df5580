package explain

import (
	"strings"
	"testing"
)

func TestNeed(t *testing.T) {
	for want, w := range map[string]Wait{
		"":                                    {Capacity: 1, InUse: 1, Limit: 1},
		"is a reader, and waits for a writer": {Shared: true, Capacity: 1, InUse: 1},
		"is a writer, and needs the reader to release the key":                                          {Readers: 1, Capacity: 1},
		"needs 1 slot, and 4 of 4 are in use: 1 slot must be released":                                  {Capacity: 4, InUse: 4},
		"needs 1 slot, and 2 of 2 are in use: 1 slot must be released":                                  {Capacity: 2, InUse: 2, Limit: 8},
		"needs 1 slot under its own limit of 2, and 3 are in use: 2 slots must be released":             {Capacity: 4, InUse: 3, Limit: 2},
		"needs 1 slot under its own limit of 1, and 3 are in use: all must be released":                 {Capacity: 4, InUse: 3, Limit: 1},
		"needs 1 slot, and 3 of 4 are in use: 1 waiter comes first":                                     {Capacity: 4, InUse: 3, Limit: 4, Ahead: 1},
		"needs 4 slots, and 6 of 8 are in use: 2 slots must be released":                                {Capacity: 8, InUse: 6, Limit: 8, Weight: 4},
		"needs 6 slots, and 1 of 4 are in use: the holders that limit the key to 4 must release theirs": {Capacity: 4, InUse: 1, Limit: 8, Weight: 6},
	} {
		if got := w.Need(); got != want {
			t.Errorf("%+v: %q, want %q", w, got, want)
		}
	}
}

func TestSlotRanges(t *testing.T) {
	got := strings.Join(SlotRanges([]int{0, 1, 3, 4, 5, 7, 9, 11, 13, 15, 17, 19, 20, 22}), ",")
	if got != "0-1,3-5,7,9,11,13,15,17,+3 more" {
		t.Error(got)
	}
}
