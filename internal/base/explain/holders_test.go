package explain

import (
	"testing"
	"time"
)

func TestHeadline(t *testing.T) {
	live := Holder{Connected: true, Extended: true, ExtendedAgo: time.Second, LeaseLeft: time.Second}
	frozen := Holder{Connected: true, Extended: true, ExtendedAgo: 9 * time.Second, LeaseLeft: time.Second}
	for _, c := range []struct {
		holders []Holder
		total   int
		want    string
	}{
		{nil, 0, ""},
		{[]Holder{{}}, 2, ""},
		{[]Holder{live}, 1, "its holder is connected and extending"},
		{[]Holder{frozen}, 1, "its holder has stopped extending"},
		{[]Holder{{Extended: true, LeaseLeft: time.Second}}, 1, "its holder has been extending"},
		{[]Holder{{Connected: true}}, 1, "its holder is connected but has not extended yet"},
		{[]Holder{{Disconnected: true}}, 1, "its holder keeps no connection (normal after 'holdfast acquire')"},
		{[]Holder{{Disconnected: true, Extended: true}}, 1, "its holder has disconnected since its last extension"},
		{[]Holder{{Disconnected: true, Extended: true, Finished: true}}, 1, "its holder has finished"},
		{[]Holder{live, live}, 2, "its holders are connected and extending"},
		{[]Holder{live, live, frozen}, 3, "1 holder has stopped extending, 2 are connected and extending"},
		{[]Holder{live, {}}, 3, "of the first 2, 1 holder is connected and extending"},
	} {
		var a Activities
		for _, h := range c.holders {
			a[h.Activity()]++
		}
		if got := a.Headline(c.total); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
