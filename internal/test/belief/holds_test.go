package belief

import (
	"testing"
	"time"
)

func TestOverlap(t *testing.T) {
	hold := func(key string, token uint64, from, to int64) Hold {
		return Hold{Key: key, Token: token, Shared: key == "rw" && token < 9, Slots: map[string]int{"sem": 2}[key], From: time.Unix(from, 0), To: time.Unix(to, 0)}
	}
	by := func(holder, ticket string, h Hold) Hold {
		h.Holder, h.Ticket = holder, ticket
		return h
	}
	inSlot := func(slot int, h Hold) Hold {
		h.Numbers = []int{slot}
		return h
	}
	weighted := func(token uint64, weight int, numbers ...int) Hold {
		h := hold("gpu", token, int64(token), 9)
		h.Slots, h.Weight, h.Numbers = 4, weight, numbers
		return h
	}
	for name, tc := range map[string]struct {
		holds []Hold
		bad   bool
	}{
		"one after the other":      {[]Hold{hold("a", 2, 5, 9), hold("a", 1, 0, 5)}, false},
		"overlapping":              {[]Hold{hold("a", 2, 4, 9), hold("a", 1, 0, 5)}, true},
		"two keys":                 {[]Hold{hold("a", 1, 0, 5), hold("b", 2, 0, 5)}, false},
		"one grant twice":          {[]Hold{hold("a", 1, 0, 5), hold("a", 1, 1, 6)}, false},
		"one ticket, two holders":  {[]Hold{by("x", "t", hold("a", 1, 0, 5)), by("y", "t", hold("a", 1, 1, 6))}, false},
		"one token, two holders":   {[]Hold{by("x", "", hold("a", 1, 0, 5)), by("y", "", hold("a", 1, 1, 6))}, true},
		"one token, two tickets":   {[]Hold{by("x", "t", hold("a", 1, 0, 5)), by("x", "u", hold("a", 1, 7, 9))}, true},
		"two slot numbers":         {[]Hold{inSlot(0, hold("sem", 1, 0, 5)), inSlot(1, hold("sem", 2, 1, 6))}, false},
		"one slot number":          {[]Hold{inSlot(0, hold("sem", 1, 0, 5)), inSlot(0, hold("sem", 2, 1, 6))}, true},
		"one slot number in turn":  {[]Hold{inSlot(0, hold("sem", 1, 0, 5)), inSlot(0, hold("sem", 2, 5, 6))}, false},
		"weights that fit":         {[]Hold{weighted(1, 2, 0, 3), weighted(2, 2, 1, 2)}, false},
		"too much weight":          {[]Hold{weighted(1, 2, 0, 3), weighted(2, 3, 1, 2, 4)}, true},
		"a shared higher number":   {[]Hold{weighted(1, 2, 0, 3), weighted(2, 2, 1, 3)}, true},
		"a weight served as 1":     {[]Hold{weighted(1, 2, 0)}, true},
		"readers":                  {[]Hold{hold("rw", 1, 0, 5), hold("rw", 2, 1, 6)}, false},
		"a writer beside a reader": {[]Hold{hold("rw", 1, 0, 5), hold("rw", 9, 1, 6)}, true},
		"a full semaphore":         {[]Hold{hold("sem", 1, 0, 5), hold("sem", 2, 1, 6), hold("sem", 3, 5, 6)}, false},
		"a slot too many":          {[]Hold{hold("sem", 1, 0, 5), hold("sem", 2, 1, 6), hold("sem", 3, 4, 6)}, true},
	} {
		if err := Overlap(tc.holds); (err != nil) != tc.bad {
			t.Errorf("%s: %v", name, err)
		}
	}
}
