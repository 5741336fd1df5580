package config

import "testing"

func TestConnectionLimit(t *testing.T) {
	for _, c := range []struct {
		wanted      int
		each        int
		descriptors uint64
		want        int
	}{
		{50_000, 1, 1 << 20, 50_000}, {50_000, 1, 50_128, 50_000}, {50_000, 1, 50_127, 49_999}, {50_000, 1, 20_000, 19_872},
		{50_000, 1, 128, 1}, {50_000, 1, 3, 1}, {1, 1, 1 << 63, 1}, {50_000, 2, 20_000, 9_936}, {50_000, 2, 129, 1},
	} {
		if got := bounded(c.wanted, c.each, c.descriptors); got != c.want {
			t.Errorf("%d wanted, %d descriptors: got %d, want %d", c.wanted, c.descriptors, got, c.want)
		}
	}
}
